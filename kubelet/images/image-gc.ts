/**
 * Image garbage collection. Above 85% disk usage, unused images are deleted, largest first, until usage is at
 * most 80%. Loaded images are never deleted, because they cannot be pulled again.
 * Source: kubelet `images/image_gc_manager.go`.
 */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, pollingClock, sleep } from '../../platform/clock.ts'
import type { Log } from '../../platform/log.ts'
import type { MachineUsage, NodeHost } from '../node-host.ts'
import type { ImageSummary } from './image-service.ts'

const highShare = 0.85
const lowShare = 0.8
const periodMs = 300_000

/** Runs every five minutes until `signal` aborts. */
export async function runImageGc(
  platform: { readonly clock: Clock; readonly log: Log },
  host: NodeHost,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await sleep(pollingClock(platform.clock, 12 * periodMs), periodMs, signal)
    try {
      await cleanOnce(platform.log, host)
    } catch (error) {
      platform.log.warn('image garbage collection failed; retrying in five minutes', {
        error: messageOf(error),
      })
    }
  }
}

/** The images that may be deleted, in deletion order. Pure. */
export function removable(
  images: readonly ImageSummary[],
  usedIds: ReadonlySet<string>,
): readonly ImageSummary[] {
  return images
    .filter((image) => image.digests.length > 0 && !usedIds.has(image.id))
    .sort((a, b) => b.sizeBytes - a.sizeBytes)
}

export async function cleanOnce(
  log: Log,
  host: Pick<NodeHost, 'images' | 'runtime' | 'volumes' | 'usage'>,
): Promise<void> {
  if (shareUsed(await host.usage()) < highShare) return
  await removeUnusedImages(log, host, async () => shareUsed(await host.usage()) < lowShare)
}

/** Deletes unused images one at a time until enough space is free. */
export async function removeUnusedImages(
  log: Log,
  host: Pick<NodeHost, 'images' | 'runtime' | 'volumes'>,
  isEnough: () => Promise<boolean>,
): Promise<void> {
  const usedIds = new Set([
    ...(await host.runtime.list()).map((record) => record.imageId),
    ...host.volumes.mountedImages(),
  ])
  for (const image of removable(await host.images.list(), usedIds)) {
    if (await host.images.remove(image.id))
      log.info('removed an unused image to free disk space', { image: image.names[0] ?? image.id })
    if (await isEnough()) return
  }
}

function shareUsed({ diskAvailableBytes, diskCapacityBytes }: MachineUsage): number {
  return diskCapacityBytes === 0 ? 0 : 1 - diskAvailableBytes / diskCapacityBytes
}
