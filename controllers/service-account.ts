/**
 * Ensures that every active namespace has the `default` ServiceAccount.
 * Source: Kubernetes pkg/controller/serviceaccount/serviceaccounts_controller.go.
 */
import { namespaces } from '../lib/api/core/namespace.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import type { Namespace } from '../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'

const accountName = 'default'

/** Whether objects can be created in the namespace. */
export function isActiveNamespace({ metadata }: Namespace): boolean {
  return metadata.deletionTimestamp === undefined
}

export const serviceAccountController: ControllerDefinition = {
  name: 'serviceaccount-controller',
  start: (setup) => {
    setup.watch(serviceAccounts)
    setup.reconcileEach(namespaces, { name: 'serviceaccount', when: isActiveNamespace, reconcile })
  },
}

async function reconcile(
  context: ReconcileContext,
  { metadata: { name: namespace } }: Namespace,
): Promise<void> {
  if (context.read(serviceAccounts).get(namespace, accountName)) return
  const metadata = { name: accountName, namespace }
  await context.publish(serviceAccounts, { apiVersion: 'v1', kind: 'ServiceAccount', metadata })
}
