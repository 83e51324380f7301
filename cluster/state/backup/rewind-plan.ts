/**
 * Plans the writes that return the objects of a running cluster to those of a backup. Clients see ordinary
 * changes at new revisions. Objects that describe the running processes are not changed. Pure.
 */
import { trusted } from '../../../lib/api/meta/json.ts'
import type { Node, Pod } from '../../../lib/api/types.ts'
import { Slice, type Sliced } from '../../../lib/platform/async/slices.ts'
import type { KeyValues } from '../../../store/index.ts'

/** A write without a value deletes the key. */
export interface RewindWrite {
  readonly key: string
  readonly value?: Uint8Array
}

const nodePrefix = '/registry/minions/'
const podPrefix = '/registry/pods/'
const nodeLeasePrefix = '/registry/leases/kube-node-lease/'
/** The keys that describe the running apiservers and kubelets, which a reset leaves alone. */
const ignored = /^\/registry\/(create_fence\/|csinodes\/|leases\/(kube-node-lease\/|kube-system\/apiserver-))/
/** Events and Leases are worthless once they are old, so they are deleted but never brought back. */
const volatile = /^\/registry\/(events|leases)\//
/**
 * Objects with this cluster's CA or addresses. A backup, which may be another cluster's, must not overwrite
 * them.
 */
const published =
  /^\/registry\/(configmaps\/([^/]+\/kube-root-ca\.crt|kube-system\/extension-apiserver-authentication)|(services\/endpoints|endpointslices)\/default\/kubernetes)$/
/** Objects that must exist before other objects can be created. */
const foundation = /^\/registry\/(namespaces|apiextensions\.k8s\.io\/customresourcedefinitions)\//
/** The Leases of the stopped leaders. Their successors should not have to wait for these to expire. */
const elections = /^\/registry\/leases\/kube-system\/(kube|cloud)-(controller-manager|scheduler)$/

/** The keys that a reset or a new cluster takes from a backup. */
export function restoredOf(saved: KeyValues): Map<string, Uint8Array> {
  return new Map([...saved].filter(([key, value]) => !isIgnored(key, value) && !volatile.test(key)))
}

/** Returns `objects` without the pods that mount a claim. */
export function* withoutClaimUsers(objects: KeyValues): Sliced<KeyValues> {
  const mountsClaim = (value: Uint8Array) =>
    parse<Pod>(value)?.spec?.volumes?.some((volume) => volume.persistentVolumeClaim ?? volume.ephemeral)
  const others = new Map(objects)
  yield* forEach(
    objects,
    (key, value) => key.startsWith(podPrefix) && mountsClaim(value) && others.delete(key),
  )
  return others
}

/**
 * Visits the objects in slices. The supervisor must not parse a whole cluster in one turn of its event loop.
 */
function* forEach(objects: KeyValues, visit: (key: string, value: Uint8Array) => unknown): Sliced {
  const slice = new Slice()
  for (const [key, value] of objects) {
    visit(key, value)
    if (slice.isSpent(value.length)) yield
  }
}

function isIgnored(key: string, value: Uint8Array): boolean {
  const isMirrorPod = key.startsWith(podPrefix) && textOf(value).includes('"kubernetes.io/config.mirror":')
  return !key.startsWith('/registry/') || ignored.test(key) || isMirrorPod
}

/**
 * Returns rounds of writes. The writes of one round are independent of each other, and the rounds must run in
 * order.
 */
export function* planRewind(
  current: KeyValues,
  saved: KeyValues,
  newUid: () => string,
): Sliced<readonly (readonly RewindWrite[])[]> {
  const wanted = yield* withRunningParts(current, saved, newUid)
  const isKept = (key: string, value: Uint8Array) => {
    if (isIgnored(key, value)) return true
    if (volatile.test(key)) return saved.has(key) && !elections.test(key)
    const other = wanted.get(key)
    // An object that was deleted and created again has another uid. Delete it first, so that clients see both
    // changes.
    if (other === undefined) return false
    return published.test(key) || Buffer.compare(other, value) === 0 || uidOf(other) === uidOf(value)
  }
  const deletes: RewindWrite[] = []
  yield* forEach(current, (key, value) => isKept(key, value) || deletes.push({ key }))
  const deleted = new Set(deletes.map(({ key }) => key))
  const puts: RewindWrite[] = []
  yield* forEach(wanted, (key, value) => {
    const found = deleted.has(key) ? undefined : current.get(key)
    if (!found || (!published.test(key) && Buffer.compare(found, value) !== 0)) puts.push({ key, value })
  })
  const isFoundation = ({ key }: RewindWrite) => foundation.test(key)
  return [
    deletes.filter((write) => !isFoundation(write)),
    deletes.filter(isFoundation),
    puts.filter(isFoundation),
    puts.filter((write) => !isFoundation(write)),
  ].filter((round) => round.length > 0)
}

/** The saved objects, combined with the current state that the kubelets report for their Nodes and pods. */
function* withRunningParts(current: KeyValues, saved: KeyValues, newUid: () => string): Sliced<KeyValues> {
  const wanted = restoredOf(saved)
  for (const [key, value] of current) {
    if (!key.startsWith(nodePrefix) || !current.has(nodeLeasePrefix + key.slice(nodePrefix.length))) continue
    const live = parse<Node>(value)
    const old = parse<Node>(wanted.get(key))
    wanted.set(key, live && old ? encode(nodeAfterReset(live, old)) : value)
  }
  const renamed = new Map<string, string>()
  yield* forEach(wanted, (key, value) => {
    const old = key.startsWith(podPrefix) ? parse<Pod>(value) : undefined
    if (old === undefined) return
    const pod = podAfterReset(parse<Pod>(current.get(key)), old, newUid)
    wanted.set(key, encode(pod))
    if (pod.metadata?.uid !== old.metadata?.uid) renamed.set(`${old.metadata?.uid}`, `${pod.metadata?.uid}`)
  })
  // Claims and EndpointSlices refer to pods by uid.
  const rename = (value: Uint8Array) =>
    Buffer.from(textOf(value).replace(/(?<="uid":")[^"]+/g, (uid) => renamed.get(uid) ?? uid))
  if (renamed.size > 0)
    yield* forEach(wanted, (key, value) => isJson(value) && wanted.set(key, rename(value)))
  return wanted
}

function nodeAfterReset(live: Node, old: Node): Node {
  const { labels, annotations } = old.metadata ?? {}
  const { taints, unschedulable } = old.spec ?? {}
  const { capacity, allocatable } = old.status ?? {}
  return {
    ...live,
    metadata: { ...live.metadata, labels, annotations },
    spec: { ...live.spec, taints, unschedulable },
    status: { ...live.status, capacity, allocatable },
  }
}

/** A kubelet never runs one uid twice, so a pod that has ended or changed comes back as a new one. */
function podAfterReset(live: Pod | undefined, old: Pod, newUid: () => string): Pod {
  const hasEnded = ({ metadata, status }: Pod) =>
    metadata?.deletionTimestamp !== undefined || status?.phase === 'Succeeded' || status?.phase === 'Failed'
  if (hasEnded(old)) return old
  const isSame = live && !hasEnded(live) && JSON.stringify(live.spec) === JSON.stringify(old.spec)
  const { labels, annotations, ownerReferences, finalizers } = old.metadata ?? {}
  if (isSame)
    return { ...live, metadata: { ...live.metadata, labels, annotations, ownerReferences, finalizers } }
  const conditions = old.status?.conditions?.filter(({ type }) => type === 'PodScheduled')
  const { qosClass, resourceClaimStatuses } = old.status ?? {}
  const status = { phase: 'Pending', conditions, qosClass, resourceClaimStatuses }
  return { ...old, metadata: { ...old.metadata, uid: newUid() }, status }
}

/** Undefined for an encrypted object. */
function uidOf(value: Uint8Array): string | undefined {
  return parse<Pod>(value)?.metadata?.uid
}

function isJson(value: Uint8Array | undefined): value is Uint8Array {
  return value?.[0] === '{'.charCodeAt(0)
}

function parse<T>(value: Uint8Array | undefined): T | undefined {
  return isJson(value) ? trusted<T>(JSON.parse(textOf(value))) : undefined
}

function textOf(value: Uint8Array): string {
  return Buffer.from(value.buffer, value.byteOffset, value.length).toString()
}

function encode(object: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(object))
}
