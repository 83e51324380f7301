/**
 * Allocates and releases the cluster IPs and node ports of Services. Old values are released only after the
 * update or deletion succeeds.
 *
 *     allocate new values ──▶ write ──▶ commit: release old values
 *                               └─ failed ──▶ rollback: release new values
 *
 * A dry run allocates nothing.
 * Source: k8s.io/kubernetes pkg/registry/core/service/storage/alloc.go.
 */
import { needsHealthPort } from '../../lib/api/core/service-validation.ts'
import { services } from '../../lib/api/core/service.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { formatIpAddress, type IpFamily, parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import { withFields } from '../../lib/api/meta/json.ts'
import { internalError, invalid } from '../../lib/api/meta/status.ts'
import { type FieldError, invalidValue } from '../../lib/api/meta/field-error.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { ServicePort, ServiceSpec } from '../../lib/api/types.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Random } from '../../lib/platform/random.ts'
import { storageKeyOf } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import { Allocator, type Claim, type Owner } from './allocations.ts'
import type { Prepared, ResourceHook, Validated } from './hooks.ts'
import { type IpRange, isAllocatable, parseIpRanges } from './ip-range.ts'
import type { WriteScope } from './scope.ts'
import { familiesOf } from './service-families.ts'
import { dropTypeDependentFields } from './service-fields.ts'
import { addedRanges, addressesToTry, isReserved } from './service-ranges.ts'

const defaultNodePortRange = { min: 30_000, max: 32_767 }
const randomAttemptsMax = 64
const headless = 'None'

export interface ServiceHookParts {
  readonly storage: ObjectStorage
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly serviceCidr: string
  readonly nodePortRange?: { readonly min: number; readonly max: number } | undefined
}

interface Allocators {
  readonly parts: ServiceHookParts
  /** One per IP family, the primary first. */
  readonly ranges: readonly IpRange[]
  readonly addresses: Allocator
  readonly ports: Allocator
}

/** The allocations made so far for one write. */
interface Ledger {
  readonly owner: Owner
  readonly dryRun: boolean
  /**
   * The ServiceCIDR of each allocated address is added here, so that the write commits only while that
   * ServiceCIDR still admits the Service.
   */
  readonly parents: WriteScope['parents']
  readonly takenAddresses: Claim[]
  readonly takenPorts: Claim[]
}

export function serviceHook(parts: ServiceHookParts): ResourceHook {
  const shared = { ...parts, nowMs: () => parts.clock.wallMs() }
  const isHeld = async (owner: Owner, item: string) => {
    const stored = await parts.storage.get(storageKeyOf(services, owner.namespace, owner.name))
    const { metadata, spec } = stored ? asKind('Service', stored.object()) : {}
    return metadata?.uid === owner.uid && [...(spec?.clusterIPs ?? []), ...portItems(spec)].includes(item)
  }
  const allocators: Allocators = {
    parts,
    ranges: parseIpRanges(parts.serviceCidr),
    addresses: new Allocator({ ...shared, isHeld }, '/registry/skedia/clusterips/'),
    ports: new Allocator({ ...shared, isHeld }, '/registry/skedia/nodeports/'),
  }
  return {
    shapeUpdate: dropTypeDependentFields,
    beforeCreate: (scope, object) => prepare(allocators, scope, object, undefined),
    beforeUpdate: (scope, next, previous) => prepare(allocators, scope, next, previous),
    afterDelete: (object) => releaseAll(allocators, object, undefined),
  }
}

async function prepare(
  allocators: Allocators,
  scope: WriteScope,
  next: Validated,
  previous: Validated | undefined,
): Promise<Prepared> {
  const ledger: Ledger = {
    owner: {
      namespace: scope.namespace,
      name: next.metadata.name,
      uid: next.metadata.uid,
    },
    dryRun: scope.dryRun,
    parents: scope.parents,
    takenAddresses: [],
    takenPorts: [],
  }
  const rollback = () => release(allocators, ledger.owner.uid, ledger.takenAddresses, ledger.takenPorts)
  try {
    const service = asKind('Service', next)
    const before = previous && asKind('Service', previous).spec
    const addressed = await withAddresses(allocators, ledger, service.spec ?? {}, before)
    const ported = await withPorts(allocators, ledger, addressed, before)
    const spec = await withHealthPort(allocators, ledger, ported, before)
    const object = { ...next, spec }
    return {
      object,
      rollback,
      commit: async () => {
        if (previous) await releaseAll(allocators, previous, object)
      },
    }
  } catch (error) {
    await rollback()
    throw error
  }
}

function needsAddress(spec: ServiceSpec): boolean {
  return spec.type !== 'ExternalName' && spec.clusterIP !== headless
}

/** Allocates one cluster IP per family, unless the Service is headless. */
async function withAddresses(
  allocators: Allocators,
  ledger: Ledger,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): Promise<ServiceSpec> {
  if (spec.type === 'ExternalName') {
    const { clusterIP: _ip, clusterIPs: _ips, ipFamilies: _families, ipFamilyPolicy: _policy, ...rest } = spec
    return withFields(rest, { internalTrafficPolicy: undefined })
  }
  const past = before && before.type !== 'ExternalName' ? before : undefined
  const settled = familiesOf(
    spec,
    past,
    allocators.ranges.map(({ family }) => family),
  )
  if (!('ipFamilies' in settled)) throw refuse(ledger, settled)
  const { ipFamilyPolicy, ipFamilies, clusterIPs } = settled
  if (!needsAddress(spec)) return { ...spec, clusterIPs: [headless], ipFamilyPolicy, ipFamilies }
  const held = past && needsAddress(past) ? (past.clusterIPs ?? []) : []
  const addresses: string[] = []
  for (const [index, family] of ipFamilies.entries()) {
    const requested = clusterIPs[index] ?? held[index] ?? ''
    if (requested !== '' && held.includes(requested)) addresses.push(requested)
    else addresses.push(await allocate(allocators, ledger, family, requested))
  }
  return { ...spec, clusterIP: addresses[0], clusterIPs: addresses, ipFamilyPolicy, ipFamilies }
}

async function allocate(
  allocators: Allocators,
  ledger: Ledger,
  family: IpFamily,
  requested: string,
): Promise<string> {
  const range = allocators.ranges.find((one) => one.family === family)
  if (range === undefined) throw internalError(`no Service IP range for ${family}`)
  const added = await addedRanges(allocators.parts.storage, family)
  const address = await (requested === ''
    ? allocateRandomAddress(allocators, ledger, [range, ...added])
    : takeAddress(allocators, ledger, [range, ...added], requested))
  const parsed = defined(parseIpAddress(address), 'an allocated address')
  const parent = isAllocatable(range, parsed)
    ? undefined
    : added.find((one) => isAllocatable(one, parsed))?.parent
  if (parent) ledger.parents?.add(parent)
  return address
}

async function takeAddress(
  allocators: Allocators,
  ledger: Ledger,
  ranges: readonly IpRange[],
  address: string,
): Promise<string> {
  const parsed = parseIpAddress(address)
  const problem = (text: string) =>
    refuse(ledger, [
      {
        type: 'FieldValueInvalid',
        field: 'spec.clusterIPs',
        message: `Invalid value: ["${address}"]: failed to allocate IP ${address}: ${text}`,
      },
    ])
  if (parsed === undefined || !ranges.some((range) => isAllocatable(range, parsed)))
    throw problem(`the provided IP is not in the valid range. The range of valid IPs is ${listed(ranges)}`)
  const canonical = formatIpAddress(parsed)
  if (await tryAddress(allocators, ledger, canonical)) return canonical
  throw problem('provided IP is already allocated')
}

async function allocateRandomAddress(
  allocators: Allocators,
  ledger: Ledger,
  ranges: readonly IpRange[],
): Promise<string> {
  for (const address of addressesToTry(ranges, allocators.parts.random))
    if (await tryAddress(allocators, ledger, address)) return address
  throw internalError(`failed to allocate a serviceIP: range ${listed(ranges)} is full; add a ServiceCIDR`)
}

function listed(ranges: readonly IpRange[]): string {
  return ranges.map(({ cidr }) => cidr).join(', ')
}

async function tryAddress(
  { parts, addresses }: Allocators,
  ledger: Ledger,
  address: string,
): Promise<boolean> {
  return (
    !(await isReserved(parts.storage, address)) && tryTake(addresses, ledger, ledger.takenAddresses, address)
  )
}

async function tryTake(allocator: Allocator, ledger: Ledger, taken: Claim[], item: string): Promise<boolean> {
  if (ledger.dryRun) return !(await allocator.isTaken(item))
  if (taken.some((claim) => claim.item === item)) return false
  const claim = await allocator.take(item, ledger.owner)
  if (claim) taken.push(claim)
  return claim !== undefined
}

function wantsPorts(spec: ServiceSpec): boolean {
  if (spec.type === 'NodePort') return true
  return spec.type === 'LoadBalancer' && spec.allocateLoadBalancerNodePorts !== false
}

/** The allocation key includes the protocol, so TCP and UDP can share a port number. */
function portItem(port: ServicePort, nodePort: number): string {
  return `${nodePort}-${port.protocol ?? 'TCP'}`
}

function portItems(spec: ServiceSpec | undefined): readonly string[] {
  const own = (spec?.ports ?? [])
    .map((port) => (port.nodePort ? portItem(port, port.nodePort) : undefined))
    .filter(isDefined)
  return spec?.healthCheckNodePort ? [...own, healthItem(spec.healthCheckNodePort)] : own
}

function healthItem(nodePort: number): string {
  return `${nodePort}-TCP`
}

async function withHealthPort(
  allocators: Allocators,
  ledger: Ledger,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): Promise<ServiceSpec> {
  const { healthCheckNodePort: requested, ...rest } = spec
  if (!needsHealthPort(spec)) return rest
  const kept = before && needsHealthPort(before) ? before.healthCheckNodePort : undefined
  if (!requested)
    return {
      ...rest,
      healthCheckNodePort: kept ?? (await allocatePortNumber(allocators, ledger, healthItem)),
    }
  if (requested !== kept) {
    const field = 'spec.healthCheckNodePort'
    await takePort(allocators, ledger, {
      held: new Set(),
      item: healthItem(requested),
      nodePort: requested,
      field,
    })
  }
  return spec
}

async function withPorts(
  allocators: Allocators,
  ledger: Ledger,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
): Promise<ServiceSpec> {
  const held = new Set(portItems(before))
  const ports: ServicePort[] = []
  for (const [index, port] of (spec.ports ?? []).entries()) {
    if (port.nodePort) {
      const { nodePort } = port
      const field = `spec.ports[${index}].nodePort`
      await takePort(allocators, ledger, { held, item: portItem(port, nodePort), nodePort, field })
      ports.push(port)
    } else if (wantsPorts(spec)) {
      ports.push(await allocateRandomPort(allocators, ledger, port, ports))
    } else {
      ports.push(port)
    }
  }
  if (!wantsPorts(spec) && spec.type !== 'LoadBalancer') {
    const plain = ports.map(({ nodePort: _nodePort, ...rest }) => rest)
    return spec.ports === undefined ? spec : { ...spec, ports: plain }
  }
  return { ...spec, ports }
}

async function takePort(
  allocators: Allocators,
  ledger: Ledger,
  requested: {
    readonly held: ReadonlySet<string>
    readonly item: string
    readonly nodePort: number
    readonly field: string
  },
): Promise<void> {
  const { held, item, nodePort, field } = requested
  if (held.has(item) || ledger.takenPorts.some((claim) => claim.item === item)) return
  const { min, max } = allocators.parts.nodePortRange ?? defaultNodePortRange
  const isInRange = nodePort >= min && nodePort <= max
  if (isInRange && (await tryTake(allocators.ports, ledger, ledger.takenPorts, item))) return
  const text = isInRange
    ? 'provided port is already allocated'
    : `provided port is not in the valid range. The range of valid ports is ${min}-${max}`
  throw refuse(ledger, [invalidValue(field, nodePort, text)])
}

async function allocateRandomPort(
  allocators: Allocators,
  ledger: Ledger,
  port: ServicePort,
  done: readonly ServicePort[],
): Promise<ServicePort> {
  const sibling = done.find((other) => other.port === port.port && other.nodePort)?.nodePort
  return {
    ...port,
    nodePort: await allocatePortNumber(allocators, ledger, (number) => portItem(port, number), sibling),
  }
}

/** Allocates a free port, preferring `first`. */
async function allocatePortNumber(
  allocators: Allocators,
  ledger: Ledger,
  itemOf: (nodePort: number) => string,
  first?: number,
): Promise<number> {
  const { min, max } = allocators.parts.nodePortRange ?? defaultNodePortRange
  const size = max - min + 1
  for (let draw = 0; draw < randomAttemptsMax + size; draw += 1) {
    const drawn =
      draw < randomAttemptsMax ? min + allocators.parts.random.int(size) : min + draw - randomAttemptsMax
    const nodePort = draw === 0 && first ? first : drawn
    if (await tryTake(allocators.ports, ledger, ledger.takenPorts, itemOf(nodePort))) return nodePort
  }
  throw internalError('failed to allocate a nodePort: range is full')
}

/** Releases the values used by `previous` but not by `next`, which is undefined on deletion. */
async function releaseAll(
  allocators: Allocators,
  previous: Validated,
  next: KubeObject | undefined,
): Promise<void> {
  const before = asKind('Service', previous).spec ?? {}
  const after = next ? (asKind('Service', next).spec ?? {}) : {}
  const addresses = needsAddress(before)
    ? (before.clusterIPs ?? []).filter((address) => !after.clusterIPs?.includes(address))
    : []
  const kept = new Set(portItems(after))
  const ports = portItems(before).filter((item) => !kept.has(item))
  // After an update, release only items that no later update has allocated again. After a deletion, release
  // every item.
  const revision = next ? Number(previous.metadata.resourceVersion) : Number.POSITIVE_INFINITY
  const claimOf = (item: string): Claim => ({ item, revision })
  await release(allocators, previous.metadata.uid, addresses.map(claimOf), ports.map(claimOf))
}

async function release(
  allocators: Allocators,
  uid: string,
  addresses: readonly Claim[],
  ports: readonly Claim[],
): Promise<void> {
  for (const address of addresses) await allocators.addresses.release(address, uid)
  for (const port of ports) await allocators.ports.release(port, uid)
}

function refuse(ledger: Ledger, errors: readonly FieldError[]): Error {
  return invalid({ group: '', resource: 'Service' }, ledger.owner.name, errors)
}
