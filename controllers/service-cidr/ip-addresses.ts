/**
 * Maintains an IPAddress object for each Service IP. They only reflect allocations, which the apiservers make
 * with their own store keys. IPAddresses of other managers are ignored.
 */
import { services } from '../../lib/api/core/service.ts'
import { parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { ipAddresses, isOfService, serviceAllocatorLabels } from '../../lib/api/networking/ip-address.ts'
import type { IPAddress, Service, Unsaved } from '../../lib/api/persisted.ts'
import { keyOf, objectKey } from '../../lib/client/index.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { createOnce, ignoreNotFound } from '../framework/errors.ts'

const addressIndex = 'cluster-ip'

/** Registers a reconciler keyed by IP. */
export function publishAddresses(context: ControllerContext): void {
  const queue = context.reconciler('ip-addresses', {
    reconcile: (name, signal) => reconcile(context, name, signal),
  })
  const enqueueAddresses = (...changed: readonly Service[]) => {
    for (const address of changed.flatMap(addressesOf)) queue.add(address)
  }
  const enqueue = (address: IPAddress) => queue.add(keyOf(address))
  context.informer(services).addIndex(addressIndex, addressesOf)
  context
    .informer(services)
    .onChange({ add: enqueueAddresses, update: enqueueAddresses, delete: enqueueAddresses })
  context.informer(ipAddresses).onChange({ add: enqueue, delete: enqueue })
}

function addressesOf({ spec }: Service): readonly string[] {
  return (spec?.clusterIPs ?? []).filter((text) => parseIpAddress(text) !== undefined)
}

async function reconcile(context: ControllerContext, name: string, signal: AbortSignal): Promise<void> {
  const resource = context.client.resource(ipAddresses)
  const [service] = context.informer(services).byIndex(addressIndex, name)
  const existing = context.informer(ipAddresses).get(undefined, name)
  if (existing === undefined) {
    if (service) await createOnce(resource.create(ipAddressOf(name, service), { signal }))
    return
  }
  const parent = existing.spec?.parentRef
  const isCurrent = service && parent && keyOf(service) === objectKey(parent.namespace, parent.name)
  if (isCurrent || !isOfService(existing)) return
  await ignoreNotFound(resource.delete(name, { preconditions: { uid: existing.metadata.uid }, signal }))
}

function ipAddressOf(address: string, { metadata: { namespace, name } }: Service): Unsaved<IPAddress> {
  const family = address.includes(':') ? 'IPv6' : 'IPv4'
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'IPAddress',
    metadata: {
      name: address,
      labels: { ...serviceAllocatorLabels, 'ipaddress.kubernetes.io/ip-family': family },
    },
    spec: { parentRef: { group: '', resource: 'services', namespace, name } },
  }
}
