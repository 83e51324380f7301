/**
 * The invariants of the volume controllers. Each `rule` says what is guaranteed. `invariant.ts` says which
 * *recent* states excuse a write.
 */
import { nodes } from '../../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../../lib/api/core/persistent-volume.ts'
import { isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { volumeClaimNameOf, volumeClaimNamesOf } from '../../../lib/api/core/volume-claims.ts'
import { claimProtection, volumeProtection } from '../../../lib/api/core/volume-protection.ts'
import { valueAt } from '../../../lib/api/meta/json.ts'
import { parseQuantity, toNumber } from '../../../lib/api/meta/quantity.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import type {
  PersistentVolume,
  PersistentVolumeClaim,
  Pod,
  VolumeAttachment,
} from '../../../lib/api/persisted.ts'
import { uniqueVolumeName } from '../../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../../lib/api/storage/volume-attachment.ts'
import { volumeAttributesClasses } from '../../../lib/api/storage/volume-attributes-class.ts'
import { keyOf } from '../../../lib/client/index.ts'
import type { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { csiClass } from './workload-names.ts'
import {
  beginsDeletion,
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  onCreate,
  onDelete,
  onUpdate,
  removesFinalizer,
  changeTermOf,
  problemIf,
  unless,
} from './invariant.ts'

const bytesOf = (amounts: Readonly<Record<string, string | number>> | undefined): number =>
  toNumber(parseQuantity(amounts?.['storage'] ?? 0))

function claimOf(objects: ObjectLog, { spec }: PersistentVolume): PersistentVolumeClaim | undefined {
  const claim = objects.get(persistentVolumeClaims, `${spec.claimRef?.namespace}/${spec.claimRef?.name}`)
  return claim?.metadata.uid === spec.claimRef?.uid ? claim : undefined
}

function fits({ metadata, spec: volume }: PersistentVolume, { spec: claim }: PersistentVolumeClaim): boolean {
  return (
    volume.storageClassName === claim.storageClassName &&
    (volume.claimRef !== undefined || volume.volumeAttributesClassName === claim.volumeAttributesClassName) &&
    volume.volumeMode === claim.volumeMode &&
    claim.accessModes.every((mode) => volume.accessModes.includes(mode)) &&
    matchesLabels(labelSelectorFrom(claim.selector ?? {}), metadata.labels) &&
    bytesOf(volume.capacity) >= bytesOf(claim.resources.requests)
  )
}

export const binderInvariant: ControllerInvariant = {
  rule: 'A claim is bound to a fitting volume that is reserved for it, and the volume is released only when the claim is gone.',
  safety: [
    onUpdate(persistentVolumeClaims, (before, after, view) => {
      const name = after.spec.volumeName
      if (!name || before.spec.volumeName) return undefined
      const volumes = view.states(persistentVolumes, undefined, name)
      return unless(
        volumes.some((each) => each && each.spec.claimRef?.uid === after.metadata.uid && fits(each, after)),
        `was bound to ${name}, which is not reserved for it or does not fit`,
      )
    }),
    onUpdate(persistentVolumes, (before, after, { objects }) => {
      const claim = claimOf(objects, before)
      const isInUse = claim?.spec.volumeName === before.metadata.name
      return (
        problemIf(
          isInUse && after.spec.claimRef?.uid !== claim?.metadata.uid,
          `was taken from the claim ${claim?.metadata.name}`,
        ) ?? problemIf(after.status.phase === 'Released' && claim, 'was released while its claim exists')
      )
    }),
    onDelete(persistentVolumes, (volume, { objects }) =>
      unless(
        volume.spec.persistentVolumeReclaimPolicy === 'Delete' && !claimOf(objects, volume),
        'was deleted against its reclaim policy',
      ),
    ),
  ],
  checkCall: (method, request, view) => {
    const name = String(valueAt(request, ['volumeId']) ?? valueAt(request, ['name']))
    if (method === 'CreateVolume')
      return unless(
        view
          .all(persistentVolumeClaims)
          .some((claim) => isLive(claim) && `pvc-${claim.metadata.uid}` === name),
        `create ${name}, whose claim was deleted`,
      )
    const policies = view
      .states(persistentVolumes, undefined, name)
      .map((each) => each?.spec.persistentVolumeReclaimPolicy)
    return unless(
      method !== 'DeleteVolume' || policies.includes('Delete'),
      `delete ${name}, whose reclaim policy is ${policies.at(-1)}`,
    )
  },
  findPendingWork: (objects) =>
    firstProblem(objects.list(persistentVolumeClaims).filter(isLive), (claim) => {
      const { volumeName, storageClassName } = claim.spec
      if (!volumeName) {
        const free = objects
          .list(persistentVolumes)
          .find((volume) => isLive(volume) && !volume.spec.claimRef && fits(volume, claim))
        if (storageClassName === csiClass) return 'has not been provisioned'
        return problemIf(free && storageClassName !== 'delayed', `could be bound to ${free?.metadata.name}`)
      }
      const volume = objects.get(persistentVolumes, volumeName)
      const phase = volume && claimOf(objects, volume) === claim ? 'Bound' : 'Lost'
      return unless(claim.status.phase === phase, `should be ${phase}`)
    }) ??
    firstProblem(objects.list(persistentVolumes), (volume) => {
      const claim = claimOf(objects, volume)
      if (claim && !isLive(claim)) return undefined
      if (!claim && volume.spec.persistentVolumeReclaimPolicy === 'Delete') return 'has not been deleted'
      // A failed deletion stays visible after a change to Retain (pv_controller.go, syncVolume).
      if (!claim && volume.spec.claimRef && volume.status.phase === 'Failed') return undefined
      const phase = volume.spec.claimRef ? (claim ? 'Bound' : 'Released') : 'Available'
      return unless(
        volume.status.phase === phase && (!claim || claim.spec.volumeName === volume.metadata.name),
        `should be ${phase}`,
      )
    }),
}

export const volumeProtectionInvariant: ControllerInvariant = {
  rule: 'A volume keeps its finalizer as long as it is bound.',
  safety: [
    on(persistentVolumes, (change) =>
      problemIf(
        removesFinalizer(change, volumeProtection) &&
          (isLive(change.before) || change.before?.status.phase === 'Bound'),
        'lost its protection while in use',
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(persistentVolumes), (volume) =>
      isLive(volume)
        ? unless(volume.metadata.finalizers?.includes(volumeProtection), 'is not protected')
        : unless(volume.status.phase === 'Bound', 'is terminating'),
    ),
}

function uses(pod: Pod, { metadata }: PersistentVolumeClaim): boolean {
  return (
    Boolean(pod.spec.nodeName) &&
    pod.metadata.namespace === metadata.namespace &&
    volumeClaimNamesOf(pod).includes(metadata.name)
  )
}

export const claimProtectionInvariant: ControllerInvariant = {
  rule: 'A claim keeps its finalizer as long as a pod uses it.',
  safety: [
    on(persistentVolumeClaims, (change, { objects }) => {
      const { key, before } = change
      if (!before || !removesFinalizer(change, claimProtection)) return undefined
      const deletedAt = objects.history(persistentVolumeClaims, key).findLast(beginsDeletion)?.revision
      const earlier = objects
        .list(pods, before.metadata.namespace, deletedAt)
        .filter((pod) => uses(pod, before))
      const user = objects
        .list(pods)
        .find(
          (pod) =>
            !isPodTerminal(pod) &&
            isLive(pod) &&
            earlier.some(({ metadata }) => metadata.uid === pod.metadata.uid),
        )
      return problemIf(isLive(before) || user, `lost its protection while in use by ${user?.metadata.name}`)
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(persistentVolumeClaims), (claim) =>
      isLive(claim)
        ? unless(claim.metadata.finalizers?.includes(claimProtection), 'is not protected')
        : unless(
            objects.list(pods).some((pod) => uses(pod, claim)),
            'is terminating',
          ),
    ),
}

function ephemeralClaimsOf(pod: Pod): readonly string[] {
  return (pod.spec.volumes ?? []).flatMap(
    (volume) => (volume.ephemeral && volumeClaimNameOf(pod, volume)) || [],
  )
}

export const ephemeralVolumeInvariant: ControllerInvariant = {
  rule: 'Each ephemeral volume of a pod has a claim, which that pod owns.',
  safety: [
    onCreate(persistentVolumeClaims, (claim, view) =>
      unless(
        view
          .owners(pods, claim)
          .some((pod) => isLive(pod) && ephemeralClaimsOf(pod).includes(claim.metadata.name)),
        'belongs to no pod that needs it',
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(pods), (pod) =>
      unless(
        ephemeralClaimsOf(pod).every((name) =>
          objects.get(persistentVolumeClaims, `${pod.metadata.namespace}/${name}`),
        ),
        'lacks a claim',
      ),
    ),
}

export const expanderInvariant: ControllerInvariant = {
  rule: 'A volume grows only at the request of its claim, and never shrinks.',
  safety: [
    onUpdate(persistentVolumes, (before, after) =>
      unless(bytesOf(after.spec.capacity) >= bytesOf(before.spec.capacity), 'has shrunk'),
    ),
    onUpdate(persistentVolumeClaims, (before) =>
      unless(
        bytesOf(before.spec.resources.requests) > bytesOf(before.status.capacity),
        'was expanded without a request',
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(persistentVolumeClaims).filter(isLive), ({ spec, status }) =>
      unless(
        status.phase !== 'Bound' || bytesOf(status.capacity) >= bytesOf(spec.resources.requests),
        'has not been expanded',
      ),
    ),
}

function isRival(a: VolumeAttachment, b: VolumeAttachment): boolean {
  return (
    a.metadata.uid !== b.metadata.uid &&
    a.spec.source.persistentVolumeName === b.spec.source.persistentVolumeName
  )
}

function rivalsOf(objects: ObjectLog, attachment: VolumeAttachment): VolumeAttachment[] {
  return objects.list(volumeAttachments).filter((other) => isRival(other, attachment))
}

export const attachDetachInvariant: ControllerInvariant = {
  rule: 'A volume is attached to the nodes whose pods use it, and to only one unless it can be shared.',
  safety: [
    onCreate(volumeAttachments, ({ spec }, view) =>
      unless(
        view
          .states(persistentVolumes, undefined, spec.source.persistentVolumeName ?? '')
          .some((volume) => volume?.spec.csi),
        'is not for a CSI volume',
      ),
    ),
    onCreate(volumeAttachments, (attachment, view, change) => {
      // Excuse a creation that the leader does not know of. A request that timed out may still be processed
      // (StatusReasonTimeout), and nothing can withdraw it.
      if (!view.isKnown(change, changeTermOf(change))) return undefined
      const rival = rivalsOf(view.objects, attachment).find((other) => {
        const creation = view.objects
          .history(volumeAttachments, keyOf(other))
          .findLast(({ before }) => !before)
        return creation && view.isKnown(creation, changeTermOf(change))
      })
      return rival && `attaches a ReadWriteOnce volume that is still attached to ${rival.spec.nodeName}`
    }),
    onUpdate(volumeAttachments, (_, attachment, view) => {
      const rival = rivalsOf(view.objects, attachment).find(({ status }) => status.attached)
      return problemIf(rival && attachment.status.attached, `is attached to ${rival?.spec.nodeName} too`)
    }),
    onDelete(volumeAttachments, (attachment, view) => {
      const { spec, status } = attachment
      const isSurplus = view.all(volumeAttachments).some((other) => isRival(other, attachment))
      if (isSurplus && !status.attached) return undefined
      const volume = view.objects.get(persistentVolumes, spec.source.persistentVolumeName ?? '')
      const claim = volume && claimOf(view.objects, volume)
      const users = view.matchingInEveryRecentState(
        pods,
        undefined,
        (pod) => claim && uses(pod, claim) && pod.spec.nodeName === spec.nodeName && !isPodTerminal(pod),
      )
      const csi = volume?.spec.csi
      // A volume may be detached from an unready node after six minutes even if it is mounted. That needs no
      // exemption here, because no node of the workloads reports a volume for so long.
      const isMounted = view
        .states(nodes, undefined, spec.nodeName)
        .every((node) => csi && node?.status.volumesInUse?.includes(uniqueVolumeName(csi)))
      return (
        unless(users.length === 0, 'was deleted while a pod uses its volume') ??
        problemIf(isMounted, 'was deleted while its node has the volume mounted')
      )
    }),
  ],
  checkCall: (method, request, view) => {
    const volume = valueAt(request, ['volumeId'])
    const node = valueAt(request, ['nodeId'])
    const isAttaching = method === 'ControllerPublishVolume'
    const isWanted = (each: VolumeAttachment): boolean =>
      each.spec.source.persistentVolumeName === volume &&
      each.spec.nodeName === node &&
      isLive(each) === isAttaching
    return unless(
      view.all(volumeAttachments).some(isWanted),
      `${isAttaching ? 'attach' : 'detach'} ${volume} on ${node}, which no VolumeAttachment requests`,
    )
  },
  findPendingWork: (objects) =>
    firstProblem(objects.list(volumeAttachments), ({ spec }) =>
      unless(
        objects.get(persistentVolumes, spec.source.persistentVolumeName ?? ''),
        'has outlived its volume',
      ),
    ) ??
    firstProblem(objects.list(persistentVolumes), (volume) => {
      const claim = volume.spec.csi && claimOf(objects, volume)
      const wanted = objects
        .list(pods)
        .filter((pod) => claim && uses(pod, claim))
        .map(({ spec }) => spec.nodeName ?? '')
        .filter((nodeName) => nodeName !== '')
      const own = objects
        .list(volumeAttachments)
        .filter(({ spec }) => spec.source.persistentVolumeName === volume.metadata.name)
      return unless(
        own.length > 0 === wanted.length > 0 &&
          own.every((each) => isLive(each) && each.status.attached && wanted.includes(each.spec.nodeName)),
        `has attachments to [${own.map(({ spec }) => spec.nodeName)}], and pods on [${wanted}]`,
      )
    }),
}

export const attributesClassInvariant: ControllerInvariant = {
  rule: 'A VolumeAttributesClass keeps its finalizer as long as a claim or volume uses it.',
  safety: [
    on(volumeAttributesClasses, (change, view) => {
      const users = view.matchingInEveryRecentState(
        persistentVolumeClaims,
        undefined,
        ({ spec }) => spec.volumeAttributesClassName === change.key,
      )
      return problemIf(
        removesFinalizer(change, 'kubernetes.io/vac-protection') && users.length > 0,
        'was released while a claim uses it',
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(volumeAttributesClasses), (one) =>
      unless(
        isLive(one) ||
          objects
            .list(persistentVolumeClaims)
            .some(({ spec }) => spec.volumeAttributesClassName === one.metadata.name),
        'is terminating, although nothing uses it',
      ),
    ),
}
