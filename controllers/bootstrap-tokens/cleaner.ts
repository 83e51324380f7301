/**
 * Deletes expired bootstrap tokens.
 * Source: Kubernetes pkg/controller/bootstrap/tokencleaner.go.
 */
import { secrets } from '../../lib/api/core/secret.ts'
import type { Secret } from '../../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { tokenExpirationMs, tokenScope } from './token.ts'

/** Delays are capped at a day, because the clock can change and timers have a maximum. */
const waitMsMax = 86_400_000

export const tokenCleanerController: ControllerDefinition = {
  name: 'token-cleaner-controller',
  start: (setup) => {
    setup.reconcileEach(secrets, { name: 'token-cleaner', scope: tokenScope, reconcile })
  },
}

async function reconcile(context: ReconcileContext, secret: Secret): Promise<ReconcileResult | void> {
  const expirationMs = tokenExpirationMs(secret)
  if (expirationMs === undefined) return
  if (expirationMs > context.nowMs())
    return { requeueAfterMs: Math.min(expirationMs - context.nowMs(), waitMsMax) }
  await context.delete(secrets, secret)
}
