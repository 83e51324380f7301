/**
 * Publishes CSIStorageCapacity objects: a driver's free capacity per StorageClass and topology segment. If a
 * CSIDriver sets `storageCapacity`, the scheduler needs them to place pods with unprovisioned volumes.
 *
 * Source: external-provisioner `pkg/capacity`. If that sidecar also runs, both publish.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { volumeClassOf } from '../../lib/api/core/volume-binding.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { formatQuantity, quantityOf } from '../../lib/api/meta/quantity.ts'
import type { CsiCalls } from '../../lib/api/storage/csi-calls.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { csiStorageCapacities } from '../../lib/api/storage/csi-storage-capacity.ts'
import { volumeCapabilityOf } from '../../lib/api/storage/csi-volumes.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import type { CSINode, Node, StorageClass } from '../../lib/api/persisted.ts'
import type { CSIStorageCapacity } from '../../lib/api/types.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { createOnce, ignoreNotFound } from '../framework/errors.ts'
import { driverParameters } from './csi-driver.ts'
import { callAnywhere, NoControllerService } from './drivers.ts'

const namespace = 'kube-system'
const managedBy = 'csi.storage.k8s.io/managed-by'
const manager = 'skedia'
const classIndex = 'storage-class'
/** external-provisioner's `--capacity-poll-interval`. */
const pollMs = 60_000

/** A set of nodes with the same topology labels. */
export interface Segment {
  readonly labels: Readonly<Record<string, string>>
  /** A node of the segment to query, because a driver may know only its local storage. */
  readonly nodeName: string
}

/** The driver's topology segments. Pure. */
export function segmentsOf(
  driver: string,
  drivers: readonly CSINode[],
  nodeOf: (name: string) => Node | undefined,
): readonly Segment[] {
  const segments = new Map<string, Segment>()
  for (const { metadata, spec } of drivers) {
    const { name: nodeName } = metadata
    const known = spec.drivers.find(({ name }) => name === driver)
    const { labels = {} } = nodeOf(nodeName)?.metadata ?? {}
    const keys = known?.topologyKeys?.toSorted() ?? []
    // Its kubelet has yet to label the node.
    if (known === undefined || keys.some((key) => labels[key] === undefined)) continue
    const own = Object.fromEntries(keys.map((key) => [key, labels[key] ?? '']))
    const id = JSON.stringify(own)
    if (!segments.has(id)) segments.set(id, { labels: own, nodeName })
  }
  return [...segments.values()]
}

/** Registers the reconciler. */
export function publishCapacities(context: ControllerContext): void {
  const classes = context.informer(storageClasses)
  const published = context.informer(csiStorageCapacities)
  published.addIndex(classIndex, ({ storageClassName }) => [storageClassName])
  const queue = context.reconciler('storage-capacities', {
    reconcile: (name, signal) => reconcile(context, name, signal),
  })
  const enqueueAll = () => {
    for (const { metadata } of classes.list()) queue.add(metadata.name)
  }
  const enqueue = (name: string | undefined) => queue.add(name ?? '')
  classes.onChange({
    add: ({ metadata }) => enqueue(metadata.name),
    delete: ({ metadata }) => enqueue(metadata.name),
  })
  published.onChange({
    add: ({ storageClassName }) => enqueue(storageClassName),
    delete: ({ storageClassName }) => enqueue(storageClassName),
  })
  for (const informer of [context.informer(csiDrivers), context.informer(csiNodes)])
    informer.onChange({ add: enqueueAll, update: enqueueAll, delete: enqueueAll })
  context.informer(nodes).onChange({
    update: (last, node) => {
      if (!deepEqual(last.metadata.labels, node.metadata.labels)) enqueueAll()
    },
  })
  // Creating or deleting a volume changes the free capacity.
  context.informer(persistentVolumes).onChange({
    add: (volume) => enqueue(volumeClassOf(volume)),
    delete: (volume) => enqueue(volumeClassOf(volume)),
  })
}

async function reconcile(
  context: ControllerContext,
  className: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const storageClass = context.informer(storageClasses).get(undefined, className)
  const driver = context.informer(csiDrivers).get(undefined, storageClass?.provisioner ?? '')
  const isWanted = storageClass !== undefined && driver?.spec?.storageCapacity === true
  const wanted = isWanted ? await measure(context, storageClass, signal) : []
  const resource = context.client.resource(csiStorageCapacities, namespace)
  const published = context
    .informer(csiStorageCapacities)
    .byIndex(classIndex, className)
    .filter(({ metadata }) => metadata.labels?.[managedBy] === manager)
  for (const { metadata } of published) {
    if (wanted.some((one) => one.metadata.name === metadata.name)) continue
    const preconditions = { uid: metadata.uid }
    await ignoreNotFound(resource.delete(metadata.name, { preconditions, signal }))
  }
  for (const next of wanted) {
    const known = published.find(({ metadata }) => metadata.name === next.metadata.name)
    if (known === undefined) await createOnce(resource.create(next, { signal }))
    else if (!deepEqual(capacityFields(known), capacityFields(next)))
      await ignoreNotFound(resource.update({ ...next, metadata: known.metadata }, { signal }))
  }
  return isWanted ? { requeueAfterMs: pollMs } : undefined
}

function capacityFields({ capacity, maximumVolumeSize }: CSIStorageCapacity) {
  return { capacity, maximumVolumeSize }
}

async function measure(
  context: ControllerContext,
  storageClass: StorageClass,
  signal: AbortSignal,
): Promise<readonly CSIStorageCapacity[]> {
  const { provisioner: driver, parameters } = storageClass
  const drivers = context.informer(csiNodes).list()
  const nodeOf = (name: string) => context.informer(nodes).get(undefined, name)
  const measured: CSIStorageCapacity[] = []
  for (const segment of segmentsOf(driver, drivers, nodeOf)) {
    const hasTopology = Object.keys(segment.labels).length > 0
    const request = {
      // CSI expects a capability, although it does not affect the result.
      volumeCapabilities: [volumeCapabilityOf({})],
      parameters: driverParameters(parameters),
      accessibleTopology: hasTopology ? { segments: segment.labels } : undefined,
    }
    const call = { driver, method: 'GetCapacity', request } as const
    try {
      const response = await callAnywhere(context, call, { preferred: segment.nodeName, signal })
      measured.push(capacityOf(context, { storageClass, segment, response }))
    } catch (error) {
      // Without a reachable controller service, an external provisioner is responsible.
      if (!(error instanceof NoControllerService)) throw error
    }
  }
  return measured
}

function capacityOf(
  { platform }: ControllerContext,
  measured: {
    readonly storageClass: StorageClass
    readonly segment: Segment
    readonly response: CsiCalls['GetCapacity']['response']
  },
): CSIStorageCapacity {
  const { storageClass, segment, response } = measured
  const { provisioner: driver, metadata } = storageClass
  const storageClassName = metadata.name
  const id = toHex(platform.crypto.digest(JSON.stringify([driver, storageClassName, segment.labels])))
  const largest = response.maximumVolumeSize?.value
  const bytes = (count: number) => formatQuantity(quantityOf(count, 'BinarySI'))
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'CSIStorageCapacity',
    metadata: {
      name: `csisc-${id.slice(0, 20)}`,
      namespace,
      labels: { 'csi.storage.k8s.io/drivername': driver, [managedBy]: manager },
    },
    storageClassName,
    nodeTopology: { matchLabels: segment.labels },
    capacity: bytes(response.availableCapacity ?? 0),
    ...(largest === undefined ? {} : { maximumVolumeSize: bytes(largest) }),
  }
}
