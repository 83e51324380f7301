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
import type { ReconcileContext, ControllerSetup, ReconcileResult } from '../framework/controller.ts'
import { existence } from '../framework/reads.ts'
import { driverParameters } from './csi-driver.ts'
import { callAnywhere, NoControllerService } from './drivers.ts'

const namespace = 'kube-system'
const managedBy = 'csi.storage.k8s.io/managed-by'
const manager = 'skedia'
const classIndex = 'storage-class'
/** external-provisioner's `--capacity-poll-interval`. */
const pollMs = 60_000

/** A set of nodes with the same topology labels. */
export interface TopologySegment {
  readonly labels: Readonly<Record<string, string>>
  /** A node of the segment to query, because a driver may know only its local storage. */
  readonly nodeName: string
}

/** The driver's topology segments. Pure. */
export function segmentsOf(
  driver: string,
  drivers: readonly CSINode[],
  nodeOf: (name: string) => Node | undefined,
): readonly TopologySegment[] {
  const segments = new Map<string, TopologySegment>()
  for (const { metadata, spec } of drivers) {
    const { name: nodeName } = metadata
    const known = spec.drivers.find(({ name }) => name === driver)
    const { labels = {} } = nodeOf(nodeName)?.metadata ?? {}
    const keys = known?.topologyKeys?.toSorted() ?? []
    // Skip a node that its kubelet has not labelled yet.
    if (known === undefined || keys.some((key) => labels[key] === undefined)) continue
    const own = Object.fromEntries(keys.map((key) => [key, labels[key] ?? '']))
    const id = JSON.stringify(own)
    if (!segments.has(id)) segments.set(id, { labels: own, nodeName })
  }
  return [...segments.values()]
}

/** Registers the reconciler. */
export function publishCapacities(setup: ControllerSetup): void {
  const keys = (one: CSIStorageCapacity) =>
    one.metadata.labels?.[managedBy] === manager ? [one.storageClassName] : []
  setup.watch(csiStorageCapacities).addIndex(classIndex, keys)
  setup.watch(persistentVolumes).addIndex(classIndex, (volume) => [volumeClassOf(volume)])
  setup.watch(csiDrivers)
  // Ignore updates of capacities. Each measurement can differ, so the write of one would otherwise trigger
  // the next.
  const sources = [
    setup.keysOf(storageClasses),
    setup.keysOf(csiStorageCapacities, { keys, only: existence }),
  ]
  setup.reconcileKeys({ name: 'storage-capacities', sources, reconcile })
}

async function reconcile(context: ReconcileContext, className: string): Promise<ReconcileResult | void> {
  const storageClass = context.read(storageClasses).get(undefined, className)
  const driver = storageClass && context.read(csiDrivers).get(undefined, storageClass.provisioner)
  const isWanted = storageClass !== undefined && driver?.spec?.storageCapacity === true
  const published = context.read(csiStorageCapacities).only(existence).byIndex(classIndex, className)
  if (!isWanted && published.length === 0) return
  // Creating or deleting a volume changes the free capacity.
  context.read(persistentVolumes).only(existence).byIndex(classIndex, className)
  const labelled = context.read(nodes).only(({ metadata }) => metadata.labels)
  const drivers = context.read(csiNodes).list()
  const segments = isWanted
    ? segmentsOf(storageClass.provisioner, drivers, (name) => labelled.get(undefined, name))
    : []

  const wanted = isWanted ? await measure(context, storageClass, segments) : []
  for (const known of published)
    if (!wanted.some(({ metadata }) => metadata.name === known.metadata.name))
      await context.delete(csiStorageCapacities, known)
  for (const next of wanted) {
    const known = published.find(({ metadata }) => metadata.name === next.metadata.name)
    if (!known || !deepEqual(capacityFields(known), capacityFields(next)))
      await context.publish(csiStorageCapacities, { ...next, metadata: (known ?? next).metadata })
  }
  return { requeueAfterMs: isWanted ? pollMs : undefined }
}

function capacityFields({ capacity, maximumVolumeSize }: CSIStorageCapacity) {
  return { capacity, maximumVolumeSize }
}

async function measure(
  context: ReconcileContext,
  storageClass: StorageClass,
  segments: readonly TopologySegment[],
): Promise<readonly CSIStorageCapacity[]> {
  const { provisioner: driver, parameters } = storageClass
  const measured: CSIStorageCapacity[] = []
  for (const segment of segments) {
    const hasTopology = Object.keys(segment.labels).length > 0
    const request = {
      // CSI expects a capability, although it does not affect the result.
      volumeCapabilities: [volumeCapabilityOf({})],
      parameters: driverParameters(parameters),
      accessibleTopology: hasTopology ? { segments: segment.labels } : undefined,
    }
    const call = { driver, method: 'GetCapacity', request } as const
    try {
      const response = await callAnywhere(context, call, segment.nodeName)
      measured.push(capacityOf(context, { storageClass, segment, response }))
    } catch (error) {
      // Without a reachable controller service, an external provisioner is responsible.
      if (!(error instanceof NoControllerService)) throw error
    }
  }
  return measured
}

function capacityOf(
  { platform }: ReconcileContext,
  measured: {
    readonly storageClass: StorageClass
    readonly segment: TopologySegment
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
