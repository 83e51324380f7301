/** Tells the pods that wait for a VolumeAttachment that it has succeeded, failed or timed out. */
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { VolumeAttachment } from '../../lib/api/persisted.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import { objectKey } from '../../lib/client/index.ts'
import type { ReconcileContext, ControllerSetup, ReconcileResult } from '../framework/controller.ts'
import { podsUsing } from './claim-pods.ts'

const timeoutMs = 120_000
/** A new leader assumes that its predecessor has reported any attachment that is older than this. */
const recentMs = 10_000

export function reportAttachments(setup: ControllerSetup): void {
  setup.reconcileEach(volumeAttachments, { name: 'attachment-timeouts', workers: 1, reconcile })
}

const nothingReported = (): { outcome?: string } => ({})

async function reconcile(
  context: ReconcileContext,
  attachment: VolumeAttachment,
): Promise<ReconcileResult | void> {
  const { metadata, spec, status } = attachment
  const ageMs = context.nowMs() - (parseApiTime(metadata.creationTimestamp) ?? 0)
  const failure = status.attached ? undefined : status.attachError?.message
  const outcome = status.attached ? 'attached' : (failure ?? '')
  const reported = context.memory(nothingReported)
  const before = reported.outcome ?? (ageMs < recentMs ? '' : outcome)
  reported.outcome = outcome
  if (outcome !== '') return outcome === before ? undefined : report(context, attachment, failure)
  if (ageMs < timeoutMs) return { requeueAfterMs: timeoutMs - ageMs }
  report(context, attachment, `timed out waiting for external-attacher of ${spec.attacher} CSI driver`)
  return { requeueAfterMs: timeoutMs }
}

function report(context: ReconcileContext, { spec }: VolumeAttachment, failure: string | undefined): void {
  const volume = spec.source.persistentVolumeName ?? ''
  const { namespace, name = '' } = context.read(persistentVolumes).get(undefined, volume)?.spec.claimRef ?? {}
  const recorder = context.recorder('attachdetach-controller')
  const failed = `AttachVolume.Attach failed for volume "${volume}" : ${failure}`
  const succeeded = `AttachVolume.Attach succeeded for volume "${volume}"`
  const podsOnNode = podsUsing(
    context,
    objectKey(namespace, name),
    (each) => each.spec.nodeName === spec.nodeName,
  )
  for (const pod of podsOnNode) {
    if (failure) recorder.event(pod, 'Warning', 'FailedAttachVolume', failed)
    else recorder.event(pod, 'Normal', 'SuccessfulAttachVolume', succeeded)
  }
}
