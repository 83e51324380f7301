/**
 * Restricts a pod to the zones and regions in its volumes' labels. Nodes without topology labels always fit.
 *
 * Source: pkg/scheduler/framework/plugins/volumezone.
 */
import type { Node, PersistentVolume } from '../../lib/api/persisted.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unresolvable } from '../framework/rejection.ts'
import type { StorageView } from '../storage-view.ts'

const name = 'VolumeZone'
/** Each label with its deprecated beta name. */
const topologyLabels = [
  ['topology.kubernetes.io/zone', 'failure-domain.beta.kubernetes.io/zone'],
  ['topology.kubernetes.io/region', 'failure-domain.beta.kubernetes.io/region'],
] as const
/** Separates the zones of a multi-zone volume. */
const separator = '__'

type Labelled = Pick<Node | PersistentVolume, 'metadata'>

function topologyValueOf(
  { metadata }: Labelled,
  [label, former]: (typeof topologyLabels)[number],
): string | undefined {
  return metadata.labels?.[label] ?? metadata.labels?.[former]
}

function boundVolumes(view: StorageView, pod: PodInfo): readonly PersistentVolume[] {
  return pod.claimNames
    .map((claimName) => {
      const volumeName = view.claim(pod.namespace, claimName)?.spec.volumeName ?? ''
      return volumeName === '' ? undefined : view.volume(volumeName)
    })
    .filter(isDefined)
}

function matchesTopology(volume: PersistentVolume, node: Node): boolean {
  return topologyLabels.every((label) => {
    const wanted = topologyValueOf(volume, label)
    return wanted === undefined || wanted.split(separator).includes(topologyValueOf(node, label) ?? '')
  })
}

export function volumeZone(handle: Handle): Plugin {
  const view = handle.listers.storage
  return {
    name,
    hints: [
      { resource: 'node', actions: ['add', 'updateLabel'] },
      { resource: 'persistentVolumeClaim', actions: ['add', 'update'] },
      { resource: 'persistentVolume', actions: ['add', 'update'] },
    ],
    preFilter: (_state, pod) => {
      const isPlaced = boundVolumes(view, pod).some((volume) =>
        topologyLabels.some((label) => topologyValueOf(volume, label) !== undefined),
      )
      return isPlaced ? undefined : { kind: 'skip' }
    },
    filter(_state, pod, { node }) {
      if (topologyLabels.every((label) => topologyValueOf(node, label) === undefined)) return undefined
      const isReached = boundVolumes(view, pod).every((volume) => matchesTopology(volume, node))
      return isReached ? undefined : unresolvable(name, 'node(s) had no available volume zone')
    },
  }
}
