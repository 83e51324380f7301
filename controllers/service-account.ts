/**
 * Ensures that every active namespace has the `default` ServiceAccount.
 * Source: Kubernetes pkg/controller/serviceaccount/serviceaccounts_controller.go.
 */
import { namespaces } from '../lib/api/core/namespace.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import type { Namespace } from '../lib/api/persisted.ts'
import { keyOf } from '../lib/client/index.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from './framework/controller.ts'
import { createOnce } from './framework/errors.ts'

const accountName = 'default'

/** Whether objects can be created in the namespace. */
export function isActiveNamespace(namespace: Namespace | undefined): namespace is Namespace {
  return namespace !== undefined && namespace.metadata.deletionTimestamp === undefined
}

export const serviceAccountController: Controller = {
  name: 'serviceaccount-controller',
  start: (context) => {
    const all = context.informer(namespaces)
    const accounts = context.informer(serviceAccounts)
    const queue = context.reconciler('serviceaccount', {
      reconcile: (name, signal) => reconcile(context, name, signal),
    })
    all.onChange({
      add: (namespace) => queue.add(keyOf(namespace)),
      update: (_, namespace) => queue.add(keyOf(namespace)),
    })
    accounts.onChange({
      delete: ({ metadata }) => {
        if (metadata.name === accountName) queue.add(metadata.namespace ?? '')
      },
    })
  },
}

async function reconcile(
  context: ControllerContext,
  namespace: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  if (!isActiveNamespace(context.informer(namespaces).get(undefined, namespace))) return undefined
  if (context.informer(serviceAccounts).get(namespace, accountName)) return undefined
  await createOnce(
    context.client
      .resource(serviceAccounts, namespace)
      .create(
        { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: accountName, namespace } },
        { signal },
      ),
  )
  return afterCreate
}
