/**
 * Maintains an IPAddress object for each Service IP. They only reflect allocations, which the apiservers make
 * with their own store keys. IPAddresses of other managers are ignored.
 */
import { services } from '../../lib/api/core/service.ts'
import { parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { ipAddresses, isOfService, serviceAllocatorLabels } from '../../lib/api/networking/ip-address.ts'
import type { IPAddress, Service, Unsaved } from '../../lib/api/persisted.ts'
import { keyOf, objectKey } from '../../lib/client/index.ts'
import type { ReconcileContext, ControllerSetup } from '../framework/controller.ts'
import { ensureCreated } from '../framework/errors.ts'
import { existence } from '../framework/reads.ts'

const addressIndex = 'cluster-ip'

/** Registers a reconciler keyed by IP. */
export function publishAddresses(setup: ControllerSetup): void {
  setup.watch(services).addIndex(addressIndex, addressesOf)
  const sources = [setup.keysOf(ipAddresses), setup.keysOf(services, { keys: addressesOf, only: existence })]
  setup.reconcileKeys({ name: 'ip-addresses', sources, reconcile })
}

function addressesOf({ spec }: Service): readonly string[] {
  return (spec.clusterIPs ?? []).filter((text) => parseIpAddress(text) !== undefined)
}

async function reconcile(context: ReconcileContext, name: string): Promise<void> {
  const [service] = context.read(services).only(existence).byIndex(addressIndex, name)
  const existing = context.read(ipAddresses).get(undefined, name)
  const parent = existing?.spec.parentRef
  const isCurrent = service && parent && keyOf(service) === objectKey(parent.namespace, parent.name)
  if (existing && !isCurrent && isOfService(existing)) await context.delete(ipAddresses, existing)
  if (!existing && service) await ensureCreated(context.create(ipAddresses, ipAddressOf(name, service)))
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
