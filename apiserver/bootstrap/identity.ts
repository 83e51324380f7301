/**
 * Tracks live API servers. Each replica renews its own Lease in kube-system, and sets the endpoints of the
 * `kubernetes` Service to the replicas with an unexpired Lease. A crashed replica is removed after
 * `livenessMs`.
 * Source: KEP-1965; k8s.io/kubernetes pkg/controlplane/reconcilers/lease.go.
 */
import type { Named } from '../../lib/api/persisted.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { addressProblem } from '../subresources/proxyable-address.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { endpoints } from '../../lib/api/core/endpoints.ts'
import { type ApiserverEndpoint, withAliases } from '../../lib/api/discovery/apiserver-aliases.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import {
  type Clock,
  formatMicroTime,
  livenessClock,
  parseTime,
  sleep,
  withDeadline,
} from '../../lib/platform/clock.ts'
import type { Address } from '../../lib/platform/network.ts'
import { cacheWarmer } from '../cacher/warm-up.ts'
import type { Parts } from '../parts.ts'
import { collectionPrefix } from '../storage/keys.ts'
import { restoreSystemObjects } from './bootstrap.ts'
import {
  authenticationClaims,
  readExtensionAuthentication,
  reconcileExtensionAuthentication,
} from './extension-authentication.ts'
import { deleteIfPresent, ensureObject } from './writer.ts'

const namespace = 'kube-system'
const identityLabel = 'apiserver.kubernetes.io/identity'
const addressAnnotation = 'apiserver.skedia.dev/advertise-address'
const aliasAnnotation = 'apiserver.skedia.dev/advertise-alias'
const fencingAnnotation = 'apiserver.skedia.dev/fences-leaders'
const renewMs = 10_000
/** An unresponsive store must not block shutdown. */
const shutdownTimeoutMs = 1_000
/** A Lease that was not renewed for this long belongs to a dead replica. */
const livenessMs = 30_000

/** Renews the Lease and reconciles the endpoints until the signal aborts. */
export async function runIdentity(parts: Parts, signal: AbortSignal): Promise<void> {
  const warmCaches = cacheWarmer(parts)
  const renewals = new Renewals(parts.platform.clock)
  while (!signal.aborted) {
    try {
      await renew(parts)
      const authentication = await readExtensionAuthentication(parts)
      const { addresses, replicas, revision, canAllFence } = await liveReplicas(parts, renewals)
      parts.peers.canAllFence = canAllFence
      warmCaches({ revision, replicaCount: addresses.length })
      // An admission webhook that rejects one of these objects must not hold up the others.
      const results = await Promise.allSettled([
        reconcileEndpoints(parts, addresses),
        restoreSystemObjects(parts),
        reconcileExtensionAuthentication(parts, authentication, replicas),
      ])
      for (const result of results) if (result.status === 'rejected') throw result.reason
    } catch (error) {
      parts.platform.log.warn('failed to update the identity Lease or a system object', {
        error: messageOf(error),
      })
    }
    await sleep(livenessClock(parts.platform.clock), renewMs, signal)
  }
}

/** Deletes this replica's Lease on shutdown. Best effort, since the Lease also expires. */
export async function removeOwnLease(parts: Parts): Promise<void> {
  if (!parts.readiness.isBootstrapped) return
  const leave = async () => {
    await deleteIfPresent(parts, anyKind(leases), namespace, leaseName(parts))
    await reconcileEndpoints(parts, (await liveReplicas(parts, new Renewals(parts.platform.clock))).addresses)
  }
  try {
    await withDeadline(
      {
        clock: parts.platform.clock,
        timeoutMs: shutdownTimeoutMs,
        attempted: 'removal of the identity Lease',
      },
      (signal) => untilAborted(leave(), signal),
    )
  } catch (error) {
    parts.platform.log.info('failed to delete the identity Lease; it will expire', {
      error: messageOf(error),
    })
  }
}

function leaseName(parts: Parts): string {
  return `apiserver-${parts.config.name}`
}

async function renew(parts: Parts): Promise<void> {
  const { advertiseAddress, advertiseAlias } = parts.config
  const fresh = {
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: {
      name: leaseName(parts),
      namespace,
      labels: { [identityLabel]: 'kube-apiserver', 'kubernetes.io/hostname': parts.config.name },
      annotations: {
        [addressAnnotation]: `${advertiseAddress.host}:${advertiseAddress.port}`,
        ...(advertiseAlias && { [aliasAnnotation]: `${advertiseAlias.host}:${advertiseAlias.port}` }),
        [fencingAnnotation]: 'true',
        ...authenticationClaims(parts),
      },
    },
    spec: {
      holderIdentity: leaseName(parts),
      leaseDurationSeconds: livenessMs / 1000,
      renewTime: formatMicroTime(parts.platform.clock.wallMs()),
    },
  }
  await ensureObject(parts, anyKind(leases), fresh, (current) => ({
    ...current,
    metadata: {
      ...current.metadata,
      labels: fresh.metadata.labels,
      annotations: fresh.metadata.annotations,
    },
    spec: fresh['spec'],
  }))
}

async function liveReplicas(
  parts: Parts,
  renewals: Renewals,
): Promise<{
  readonly addresses: readonly ApiserverEndpoint[]
  readonly replicas: readonly KubeObject[]
  readonly revision: number
  readonly canAllFence: boolean
}> {
  const { objects, revision } = await parts.storage.list({ prefix: collectionPrefix(leases, namespace) })
  const live = renewals.liveAmong(objects.map((stored) => stored.object()))
  const replicas = live.filter((lease) => lease.metadata.labels?.[identityLabel] === 'kube-apiserver')
  const canAllFence = replicas.every(({ metadata }) => metadata.annotations?.[fencingAnnotation] === 'true')
  return { addresses: addressesOf(live), replicas, revision, canAllFence }
}

/**
 * Tracks when each Lease was last renewed, on this replica's monotonic clock. A renewal is dated by the wall
 * clock only when it is first seen, and never to before the previous call of `liveAmong`. A step of the wall
 * clock therefore expires no Lease.
 */
export class Renewals {
  readonly #clock: Clock
  #lookedMs = Number.NEGATIVE_INFINITY
  #seen = new Map<string | undefined, { readonly renewTime: string; readonly atMs: number }>()

  constructor(clock: Clock) {
    this.#clock = livenessClock(clock)
  }

  liveAmong(leaseObjects: readonly KubeObject[]): readonly KubeObject[] {
    const nowMs = this.#clock.monotonicMs()
    const previous = this.#seen
    this.#seen = new Map()
    const live = leaseObjects.filter(({ metadata: { name }, spec }) => {
      const renewTime = String(fieldOf(spec, 'renewTime') ?? '')
      const renewedMs = parseTime(renewTime)
      if (renewedMs === undefined) return false
      const known = previous.get(name)
      const ageMs = Math.max(0, this.#clock.wallMs() - renewedMs)
      const atMs = known?.renewTime === renewTime ? known.atMs : Math.max(nowMs - ageMs, this.#lookedMs)
      this.#seen.set(name, { renewTime, atMs })
      return nowMs - atMs <= livenessMs
    })
    this.#lookedMs = nowMs
    return live
  }
}

async function reconcileEndpoints(parts: Parts, addresses: readonly ApiserverEndpoint[]): Promise<void> {
  // Skip loopback addresses: pods cannot reach them, and endpoint validation rejects them.
  const alive = addresses.filter(({ published }) => addressProblem(published.host) === undefined)
  if (alive.length === 0) return
  await reconcileSlices(parts, alive)
  const legacy = endpointsObject(alive)
  await ensureObject(parts, anyKind(endpoints), legacy, (current) => ({
    ...current,
    subsets: legacy['subsets'],
  }))
}

/** Returns the addresses in the Leases of replicas, sorted by host and port. */
export function addressesOf(leaseObjects: readonly KubeObject[]): readonly ApiserverEndpoint[] {
  const parse = (text: string): Address => {
    const colon = text.lastIndexOf(':')
    return { host: text.slice(0, colon), port: Number(text.slice(colon + 1)) }
  }
  const found = leaseObjects
    .map(({ metadata }) => {
      const { [addressAnnotation]: own, [aliasAnnotation]: alias } = metadata.annotations ?? {}
      return own === undefined ? undefined : { published: parse(alias ?? own), target: parse(own) }
    })
    .filter(isDefined)
  const key = ({ published }: ApiserverEndpoint) =>
    `${published.host}:${String(published.port).padStart(5, '0')}`
  return [...new Map(found.map((address) => [key(address), address]))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, address]) => address)
}

/**
 * Reconciles the EndpointSlices of the `kubernetes` Service. A slice has one set of ports, so replicas that
 * share a host without aliases each need their own slice.
 */
async function reconcileSlices(parts: Parts, alive: readonly ApiserverEndpoint[]): Promise<void> {
  const kind = anyKind(endpointSlices)
  const wanted = sliceObjects(alive)
  for (const slice of wanted)
    await ensureObject(parts, kind, slice, (current) => ({
      ...current,
      metadata: { ...current.metadata, annotations: withAliases(current.metadata.annotations, alive) },
      endpoints: slice['endpoints'],
      ports: slice['ports'],
    }))
  const names = new Set(wanted.map((slice) => slice.metadata.name))
  const { objects } = await parts.storage.list({ prefix: `${collectionPrefix(kind, 'default')}kubernetes-` })
  for (const stored of objects) {
    const { name } = stored.object().metadata
    if (/^kubernetes-\d+$/.test(name) && !names.has(name)) await deleteIfPresent(parts, kind, 'default', name)
  }
}

/** The slice for the lowest port is named `kubernetes`, and the others `kubernetes-<port>`. */
export function sliceObjects(alive: readonly ApiserverEndpoint[]): readonly Named<KubeObject>[] {
  return portsOf(alive).map((port, at) => ({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      name: at === 0 ? 'kubernetes' : `kubernetes-${port}`,
      namespace: 'default',
      labels: { 'kubernetes.io/service-name': 'kubernetes' },
      annotations: withAliases({}, alive),
    },
    addressType: 'IPv4',
    endpoints: hostsAt(port, alive).map((host) => ({ addresses: [host], conditions: { ready: true } })),
    ports: [{ name: 'https', port, protocol: 'TCP' }],
  }))
}

function portsOf(alive: readonly ApiserverEndpoint[]): readonly number[] {
  return [...new Set(alive.map(({ published }) => published.port))].sort((a, b) => a - b)
}

function hostsAt(port: number, alive: readonly ApiserverEndpoint[]): readonly string[] {
  return alive.filter(({ published }) => published.port === port).map(({ published }) => published.host)
}

function endpointsObject(alive: readonly ApiserverEndpoint[]): Named<KubeObject> {
  return {
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: {
      name: 'kubernetes',
      namespace: 'default',
      labels: { 'endpointslice.kubernetes.io/skip-mirror': 'true' },
    },
    subsets: subsetsOf(alive),
  }
}

function subsetsOf(alive: readonly ApiserverEndpoint[]) {
  return portsOf(alive).map((port) => ({
    addresses: hostsAt(port, alive).map((ip) => ({ ip })),
    ports: [{ name: 'https', port, protocol: 'TCP' }],
  }))
}
