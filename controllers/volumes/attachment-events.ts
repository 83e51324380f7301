/** Tells the pods that wait for a VolumeAttachment that it has succeeded, failed or timed out. */
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { parseTime } from '../../lib/api/meta/time.ts'
import type { VolumeAttachment } from '../../lib/api/persisted.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import { keyOf, objectKey } from '../../lib/client/index.ts'
import type { ControllerContext } from '../framework/controller.ts'
import { podsUsing } from './claim-pods.ts'

const timeoutMs = 120_000

export function reportAttachments(context: ControllerContext): void {
  const attachments = context.informer(volumeAttachments)
  const timeouts = context.reconciler('attachment-timeouts', {
    workers: 1,
    reconcile: async (name) => {
      const attachment = attachments.get(undefined, name)
      if (!attachment || attachment.status?.attached || attachment.status?.attachError) return undefined
      const leftMs = (parseTime(attachment.metadata.creationTimestamp) ?? 0) + timeoutMs - context.nowMs()
      if (leftMs <= 0)
        report(
          context,
          attachment,
          `timed out waiting for external-attacher of ${attachment.spec.attacher} CSI driver`,
        )
      return { requeueAfterMs: leftMs > 0 ? leftMs : timeoutMs }
    },
  })
  attachments.onChange({
    add: (attachment) => timeouts.add(keyOf(attachment)),
    update: ({ status: old }, attachment) => {
      const failure = attachment.status?.attachError?.message
      if (old?.attached) return
      if (attachment.status?.attached) report(context, attachment, undefined)
      else if (failure && failure !== old?.attachError?.message) report(context, attachment, failure)
    },
  })
}

function report(context: ControllerContext, { spec }: VolumeAttachment, failure: string | undefined): void {
  const volume = spec.source.persistentVolumeName ?? ''
  const { namespace, name = '' } =
    context.informer(persistentVolumes).get(undefined, volume)?.spec?.claimRef ?? {}
  const recorder = context.recorder('attachdetach-controller')
  for (const pod of podsUsing(context.informer(pods), objectKey(namespace, name))) {
    if (pod.spec?.nodeName !== spec.nodeName) continue
    if (failure)
      recorder.event(
        pod,
        'Warning',
        'FailedAttachVolume',
        `AttachVolume.Attach failed for volume "${volume}" : ${failure}`,
      )
    else
      recorder.event(
        pod,
        'Normal',
        'SuccessfulAttachVolume',
        `AttachVolume.Attach succeeded for volume "${volume}"`,
      )
  }
}
