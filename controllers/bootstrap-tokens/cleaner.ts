/**
 * Deletes expired bootstrap tokens.
 * Source: Kubernetes pkg/controller/bootstrap/tokencleaner.go.
 */
import { secrets } from '../../lib/api/core/secret.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { tokenEndMs, tokenInformer } from './token.ts'

/** Delays are capped at a day, because the clock can change and timers have a maximum. */
const waitMsMax = 86_400_000

export const tokenCleanerController: Controller = {
  name: 'token-cleaner-controller',
  start: (context) => {
    const queue = context.reconciler('token-cleaner', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    tokenInformer(context).onChange({
      add: (secret) => queue.add(keyOf(secret)),
      update: (_, secret) => queue.add(keyOf(secret)),
    })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const secret = tokenInformer(context).get(namespace, name)
  const endMs = secret && tokenEndMs(secret)
  if (!secret || endMs === undefined) return undefined
  const leftMs = endMs - context.nowMs()
  if (leftMs > 0) return { requeueAfterMs: Math.min(leftMs, waitMsMax) }
  const preconditions = { uid: secret.metadata.uid }
  await ignoreNotFound(context.client.resource(secrets, namespace).delete(name, { preconditions, signal }))
  return undefined
}
