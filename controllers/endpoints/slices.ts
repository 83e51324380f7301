/**
 * Packs endpoints into EndpointSlices of at most 100, minimizing writes. Pure. Also used for mirroring.
 *
 * Existing endpoints stay in their slices. New ones fill the slices that are being updated anyway, then
 * others with spare capacity, then new slices. Slice names are deterministic, so two syncs from a stale cache
 * cannot create duplicates.
 * Source: Kubernetes staging/src/k8s.io/endpointslice (reconciler.go), pkg/controller/endpointslicemirroring.
 */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { hashOf } from '../../lib/api/meta/hash.ts'
import { canonicalJson, deepEqual } from '../../lib/api/meta/json.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import type { EndpointSlice, Unsaved } from '../../lib/api/persisted.ts'
import type { Endpoint, ObjectMeta } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { byNameAndUid } from '../framework/adoption.ts'
import type { AddressType, BackendPort } from './backends.ts'

export const endpointsPerSliceMax = 100
export const managedByLabel = 'endpointslice.kubernetes.io/managed-by'

/** Endpoints that share one list of ports, in the order in which they are to be written. */
export interface EndpointGroup {
  readonly ports: readonly BackendPort[]
  readonly endpoints: readonly Endpoint[]
}

/** A Service or an Endpoints object. */
export interface SliceOwner {
  readonly name: string
  readonly uid: string | undefined
  /** Labels, annotations and owner of each slice. */
  readonly metadata: Pick<ObjectMeta, 'namespace' | 'labels' | 'annotations' | 'ownerReferences'>
}

export interface SlicePlan {
  readonly create: readonly Unsaved<EndpointSlice>[]
  readonly update: readonly Unsaved<EndpointSlice>[]
  readonly delete: readonly EndpointSlice[]
}

export function isTerminating(slice: EndpointSlice): boolean {
  return slice.metadata.deletionTimestamp !== undefined
}

/** Plans the slices of one address family. `slices` are the existing ones that are not being deleted. */
export function planFamily(
  owner: SliceOwner,
  type: AddressType,
  {
    groups,
    slices,
  }: { readonly groups: readonly EndpointGroup[]; readonly slices: readonly EndpointSlice[] },
): SlicePlan {
  const names = new Set(slices.map(({ metadata }) => metadata.name))
  const left = new Set([...slices].sort(byNameAndUid))
  const create: Unsaved<EndpointSlice>[] = []
  const update: Unsaved<EndpointSlice>[] = []
  for (const group of groups) {
    const matching = [...left].filter((slice) => isSamePorts(slice, group.ports))
    const { kept, contents } = distribute(group, matching)
    for (const slice of kept) left.delete(slice)
    for (const { slice, endpoints } of contents) {
      const next = sliceWith(owner, { type, ports: group.ports, endpoints }, slice)
      if (!slice)
        create.push({
          ...next,
          metadata: {
            ...next.metadata,
            generateName: `${owner.name}-`,
            name: freeName(owner, [type, group.ports], names),
          },
        })
      else if (!isSameSlice(slice, next)) update.push(next)
    }
  }
  return reuse({ create, update, delete: [...left] })
}

/** Merges a delete and a create into one update of the existing slice. */
function reuse(plan: SlicePlan): SlicePlan {
  const spare = [...plan.delete]
  const update = [...plan.update]
  const create: Unsaved<EndpointSlice>[] = []
  for (const slice of plan.create) {
    const old = spare.shift()
    if (!old) create.push(slice)
    else update.push({ ...slice, metadata: { ...slice.metadata, ...identityOf(old) } })
  }
  return { create, update, delete: spare }
}

function identityOf({ metadata }: EndpointSlice) {
  const { name, namespace, uid, resourceVersion, creationTimestamp, generation, generateName } = metadata
  return { name, namespace, uid, resourceVersion, creationTimestamp, generation, generateName }
}

interface Content {
  /** Undefined: a new slice. */
  readonly slice: EndpointSlice | undefined
  readonly endpoints: readonly Endpoint[]
}

/** Assigns endpoints to slices. Empty slices are dropped, unless all are empty. */
function distribute(
  group: EndpointGroup,
  slices: readonly EndpointSlice[],
): { readonly kept: readonly EndpointSlice[]; readonly contents: readonly Content[] } {
  const wanted = new Map(group.endpoints.map((endpoint) => [keyOfEndpoint(endpoint), endpoint]))
  const filled = slices.map((slice) => ({ slice, endpoints: takeKnown(slice, wanted) }))
  const rest = [...wanted.values()]
  const isTouched = ({ slice, endpoints }: (typeof filled)[number]) => !deepEqual(slice.endpoints, endpoints)
  for (const part of [...filled.filter(isTouched), ...filled.filter((each) => !isTouched(each))]) {
    part.endpoints.push(...rest.splice(0, Math.max(endpointsPerSliceMax - part.endpoints.length, 0)))
  }
  const contents: Content[] = filled.filter(({ endpoints }) => endpoints.length > 0)
  while (rest.length > 0) contents.push({ slice: undefined, endpoints: rest.splice(0, endpointsPerSliceMax) })
  if (contents.length === 0) contents.push({ slice: slices[0], endpoints: [] })
  return { kept: contents.map(({ slice }) => (slice ? slice : undefined)).filter(isDefined), contents }
}

/** Removes a slice's endpoints from `wanted` and returns their current versions, in the slice's order. */
function takeKnown(slice: EndpointSlice, wanted: Map<string, Endpoint>): Endpoint[] {
  return (slice.endpoints ?? [])
    .map((known) => {
      const key = keyOfEndpoint(known)
      const endpoint = wanted.get(key)
      wanted.delete(key)
      return endpoint ? endpoint : undefined
    })
    .filter(isDefined)
}

/** The key includes the pod's name, because pods on the host's network share an address. */
function keyOfEndpoint({ addresses, targetRef }: Endpoint): string {
  return `${addresses[0]} ${targetRef?.name}`
}

function isSamePorts(slice: Unsaved<EndpointSlice>, ports: readonly BackendPort[]): boolean {
  const own = (slice.ports ?? []).map(({ name = '', port, protocol = 'TCP', appProtocol }) => ({
    name,
    port,
    protocol,
    appProtocol,
  }))
  return canonicalJson(own) === canonicalJson(ports)
}

function isSameSlice(a: Unsaved<EndpointSlice>, b: Unsaved<EndpointSlice>): boolean {
  return (
    deepEqual(a.endpoints ?? [], b.endpoints) &&
    deepEqual(a.metadata.labels ?? {}, b.metadata.labels ?? {}) &&
    deepEqual(a.metadata.annotations ?? {}, b.metadata.annotations ?? {}) &&
    deepEqual(a.metadata.ownerReferences, b.metadata.ownerReferences)
  )
}

function sliceWith(
  owner: SliceOwner,
  content: { type: AddressType; ports: readonly BackendPort[]; endpoints: readonly Endpoint[] },
  existing: EndpointSlice | undefined,
): Unsaved<EndpointSlice> {
  return {
    apiVersion: apiVersionOf(endpointSlices),
    kind: endpointSlices.kind,
    metadata: { ...existing?.metadata, ...owner.metadata },
    addressType: content.type,
    endpoints: content.endpoints,
    ports: content.ports,
  }
}

/**
 * Reserves a group's first unused name. Each group has its own sequence of names, or else a stale cache could
 * make two reconciles create the same slice under different names.
 */
function freeName(owner: SliceOwner, group: readonly unknown[], names: Set<string | undefined>): string {
  for (let ordinal = 0; ; ordinal += 1) {
    const suffix = hashOf([owner.uid, group, ordinal]).slice(0, 5)
    const name = `${owner.name.slice(0, 57)}-${suffix}${ordinal < 1000 ? '' : ordinal}`
    if (names.has(name)) continue
    names.add(name)
    return name
  }
}
