/**
 * Schedules a pod where its volumes are available or can be provisioned, and binds them before the pod.
 *
 *   preFilter  every claim exists, and is bound unless it uses WaitForFirstConsumer
 *   filter     the node can access the bound volumes, and the others can be matched or provisioned
 *   reserve    assumes the bindings, so that the next pod does not pick the same volumes
 *   preBind    writes claimRef or the selected-node annotation, and waits for the volume controller
 *
 * Source: pkg/scheduler/framework/plugins/volumebinding.
 */
import {
  isClaimBound,
  isVolumeReachable,
  selectedNodeAnnotation,
  volumeBoundTo,
  withAnnotation,
} from '../../lib/api/core/volume-binding.ts'
import type { Node, PersistentVolume, PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import type { ClusterChange } from '../framework/cluster-change.ts'
import { StateSlot } from '../framework/cycle-state.ts'
import type { Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'
import { unresolvable } from '../framework/rejection.ts'
import type { StorageView } from '../storage-view.ts'
import { type NodeVolumes, type PodClaims, podClaims, volumesOnNode } from './volumes/pod-claims.ts'

const name = 'VolumeBinding'
const pollMinMs = 20
const pollMaxMs = 1000

interface Placement extends NodeVolumes {
  readonly node: Node
}

interface Findings {
  readonly claims: PodClaims
  readonly byNode: Map<string, Placement>
  /** Set by reserve: what preBind writes. */
  assumed: Assumed | undefined
}

interface Assumed {
  readonly volumes: readonly PersistentVolume[]
  readonly claims: readonly PersistentVolumeClaim[]
  /** All claims that must be bound before the pod is. */
  readonly awaited: readonly PersistentVolumeClaim[]
  readonly node: Node
}

/** Whether one of the pod's claims was created or updated. */
function isOwnClaim(pod: PodInfo, change: ClusterChange): boolean {
  if (change.resource !== 'persistentVolumeClaim') return true
  const { metadata } = change.next
  return metadata.namespace === pod.namespace && pod.claimNames.includes(metadata.name)
}

export function volumeBinding(handle: Handle): Plugin {
  const view = handle.listers.storage
  const slot = new StateSlot<Findings>()
  return {
    name,
    hints: [
      { resource: 'node', actions: ['add', 'updateLabel'] },
      { resource: 'persistentVolumeClaim', actions: ['add', 'update'], shouldRequeue: isOwnClaim },
      { resource: 'persistentVolume', actions: ['add', 'update'] },
      { resource: 'storageClass', actions: ['add', 'update'] },
      { resource: 'csiStorageCapacity', actions: ['add', 'update'] },
    ],
    preFilter(state, pod) {
      if (pod.claimNames.length === 0) return { kind: 'skip' }
      const claims = podClaims(view, pod)
      if (typeof claims === 'string') return { kind: 'rejected', rejection: unresolvable(name, claims) }
      if (claims.immediate.length > 0) {
        const reason = 'pod has unbound immediate PersistentVolumeClaims'
        return { kind: 'rejected', rejection: unresolvable(name, reason) }
      }
      slot.write(state, { claims, byNode: new Map(), assumed: undefined })
      return undefined
    },
    filter(state, _pod, { name: nodeName, node }) {
      const findings = slot.read(state)
      if (findings === undefined) return undefined
      const volumes = volumesOnNode(view, findings.claims, node)
      if (typeof volumes === 'string') return unresolvable(name, volumes)
      findings.byNode.set(nodeName, { ...volumes, node })
      return undefined
    },
    reserve(state, _pod, nodeName) {
      const findings = slot.read(state)
      const volumes = findings?.byNode.get(nodeName)
      if (findings === undefined || volumes === undefined) return undefined
      if (volumes.bindings.length + volumes.provisions.length === 0) return undefined
      findings.assumed = assume(view, volumes)
      state.waitsForOthers = true
      return undefined
    },
    unreserve(state) {
      const assumed = slot.read(state)?.assumed
      for (const volume of assumed?.volumes ?? []) view.forgetVolume(volume)
      for (const claim of assumed?.claims ?? []) view.forgetClaim(claim)
    },
    async preBind(state, pod, nodeName, signal) {
      const assumed = slot.read(state)?.assumed
      if (assumed === undefined) return undefined
      try {
        await write(handle, assumed, signal)
        const attempted = `bind the volumes of pod ${pod.key}`
        const timeoutMs = handle.args.VolumeBinding.bindTimeoutSeconds * 1000
        const options = { clock: handle.clock, timeoutMs, attempted, parent: signal }
        await withDeadline(options, (ending) => untilBound(handle, { pod, nodeName, assumed }, ending))
      } catch (error) {
        signal.throwIfAborted()
        throw new Error(`running PreBind plugin "${name}": binding volumes: ${messageOf(error)}`, {
          cause: error,
        })
      }
      return undefined
    },
  }
}

function assume(view: StorageView, { bindings, provisions, node }: Placement): Assumed {
  const volumes = bindings.map(({ claim, volume }) => volumeBoundTo(volume, claim))
  const claims = provisions.map((claim) => withAnnotation(claim, selectedNodeAnnotation, node.metadata.name))
  for (const volume of volumes) view.assumeVolume(volume)
  for (const claim of claims) view.assumeClaim(claim)
  return { volumes, claims, awaited: [...bindings.map(({ claim }) => claim), ...claims], node }
}

/** Each write carries the observed resourceVersion, so a concurrent binding causes a Conflict. */
async function write({ api }: Handle, { volumes, claims }: Assumed, signal: AbortSignal): Promise<void> {
  for (const volume of volumes) await api.updateVolume(volume, signal)
  for (const claim of claims) await api.updateClaim(claim, signal)
}

interface Wait {
  readonly pod: PodInfo
  readonly nodeName: string
  readonly assumed: Assumed
}

/** Polls the cache until the claims are bound. @throws Error if they cannot be bound for this node */
async function untilBound(handle: Handle, wait: Wait, signal: AbortSignal): Promise<void> {
  for (let delayMs = pollMinMs; !areBound(handle, wait); delayMs = Math.min(delayMs * 1.5, pollMaxMs))
    await sleep(handle.clock, delayMs, signal)
}

function areBound(handle: Handle, { pod, nodeName, assumed }: Wait): boolean {
  const { claims, volumes } = handle.listers.storage.informers
  if (handle.podNow(pod) === undefined) throw new Error('pod does not exist any more')
  for (const { metadata, spec } of assumed.volumes) {
    const volume = volumes.get(undefined, metadata.name)
    if (volume === undefined) throw new Error(`persistentvolume "${metadata.name}" not found`)
    const isSeen = volume.metadata.resourceVersion !== metadata.resourceVersion
    if (isSeen && volume.spec.claimRef?.uid !== spec.claimRef?.uid)
      throw new Error(`ClaimRef got reset for pv "${metadata.name}"`)
  }
  return assumed.awaited.every(({ metadata: { name: claimName, uid } }) => {
    const claim = claims.get(pod.namespace, claimName)
    if (claim?.metadata.uid !== uid) throw new Error(`persistentvolumeclaim "${claimName}" not found`)
    if (isClaimBound(claim)) {
      const volume = volumes.get(undefined, claim.spec.volumeName ?? '')
      if (volume && !isVolumeReachable(volume, assumed.node))
        throw new Error(`pv "${volume.metadata.name}" node affinity doesn't match node "${nodeName}"`)
      return volume !== undefined
    }
    const written = assumed.claims.find(({ metadata }) => metadata.name === claimName)
    const isSeen = written?.metadata.resourceVersion !== claim.metadata.resourceVersion
    // A provisioner signals failure by removing the annotation.
    if (written && isSeen && claim.metadata.annotations?.[selectedNodeAnnotation] !== nodeName)
      throw new Error(`provisioning failed for PVC "${claimName}"`)
    return false
  })
}
