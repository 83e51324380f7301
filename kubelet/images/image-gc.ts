/**
 * Image garbage collection. When less than 15% of the disk is free, unused images are deleted, least recently
 * used first, until 20% is. Loaded images are never deleted, because they cannot be pulled again.
 *
 * A node whose eviction threshold is very low shares its disk, as those of `skedia up` do. Most of the usage
 * is then not the node's, so collection starts only at three times that threshold.
 * Source: kubelet `images/image_gc_manager.go`.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, pollingClock, sleep } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { parseThresholds, thresholdsDefault } from '../eviction/thresholds.ts'
import type { MachineUsage, NodeHost } from '../host/node-host.ts'
import type { ImageSummary } from './image-service.ts'

/** The counterpart of `imageGCHighThresholdPercent: 85`. */
const freeShareDefault = 0.15
const periodMs = 300_000
const leftoversPeriodMs = 60_000

type ImageHost = Pick<NodeHost, 'images' | 'runtime' | 'volumes'>

/** Runs every five minutes until `signal` aborts. */
export async function runImageGc(
  platform: { readonly clock: Clock; readonly log: Log },
  host: NodeHost,
  evictionHard: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  const collector = new ImageCollector(platform.log, host, evictionHard)
  for (;;) {
    await sleep(pollingClock(platform.clock, 12 * periodMs), periodMs, signal)
    try {
      await collector.collect()
    } catch (error) {
      platform.log.warn('image garbage collection failed; retrying in five minutes', {
        error: messageOf(error),
      })
    }
  }
}

/**
 * Periodically deletes the temporary files of pulls and of `skedia image load`. These cannot clean up after
 * themselves if they are killed, or if the disk has become read-only.
 */
export async function runLeftoverRemoval(
  { clock, log }: { readonly clock: Clock; readonly log: Log },
  { images }: Pick<NodeHost, 'images'>,
  signal: AbortSignal,
): Promise<void> {
  while (images.removeLeftovers) {
    await sleep(pollingClock(clock), leftoversPeriodMs, signal)
    await images
      .removeLeftovers()
      .catch((error: unknown) => log.warn('cannot list temporary image files', { error: messageOf(error) }))
  }
}

export class ImageCollector {
  readonly #log: Log
  readonly #host: ImageHost & Pick<NodeHost, 'usage'>
  readonly #freeShareMin: number
  /** The ids of the images at the last round, least recently used first. */
  #order: readonly string[] = []

  constructor(log: Log, host: ImageHost & Pick<NodeHost, 'usage'>, evictionHard = thresholdsDefault) {
    const shares = parseThresholds(evictionHard)
      .map(({ signal, minimum }) =>
        signal.endsWith('fs.available') && 'share' in minimum && minimum.share > 0
          ? minimum.share
          : undefined,
      )
      .filter(isDefined)
    this.#freeShareMin =
      shares.length === 0 ? freeShareDefault : Math.min(freeShareDefault, 3 * Math.max(...shares))
    this.#log = log
    this.#host = host
  }

  /**
   * Runs one round of garbage collection. An image is never deleted in the round that first sees it, because
   * the pod that pulled it may not have started yet.
   */
  async collect(): Promise<void> {
    const host = this.#host
    const images = await host.images.list()
    const usedIds = await usedImageIds(host)
    const byId = new Map(removable(images, usedIds).map((image) => [image.id, image]))
    const idle = this.#order.map((id) => byId.get(id)).filter(isDefined)
    this.#order = [...new Set([...idle.map(({ id }) => id), ...byId.keys(), ...usedIds])]
    if (freeShare(await host.usage()) > this.#freeShareMin) return
    await removeUntil(
      this.#log,
      host,
      idle,
      async () => freeShare(await host.usage()) > (this.#freeShareMin * 4) / 3,
    )
  }
}

/** Deletes unused images one at a time until enough space is free. */
export async function removeUnusedImages(
  log: Log,
  host: ImageHost,
  isEnough: () => Promise<boolean>,
): Promise<void> {
  await removeUntil(log, host, removable(await host.images.list(), await usedImageIds(host)), isEnough)
}

/** The images that may be deleted, oldest first. */
function removable(images: readonly ImageSummary[], usedIds: ReadonlySet<string>): readonly ImageSummary[] {
  return images
    .filter((image) => image.digests.length > 0 && !usedIds.has(image.id))
    .sort((a, b) => (a.addedMs ?? 0) - (b.addedMs ?? 0))
}

async function usedImageIds(host: ImageHost): Promise<ReadonlySet<string>> {
  const records = await host.runtime.list()
  return new Set([...records.map((record) => record.imageId), ...host.volumes.mountedImages()])
}

async function removeUntil(
  log: Log,
  host: ImageHost,
  images: readonly ImageSummary[],
  isEnough: () => Promise<boolean>,
): Promise<void> {
  for (const image of images) {
    if (await host.images.remove(image.id))
      log.info('removed an unused image to free disk space', { image: image.names[0] ?? image.id })
    if (await isEnough()) return
  }
}

function freeShare({ diskAvailableBytes, diskCapacityBytes }: MachineUsage): number {
  return diskCapacityBytes === 0 ? 1 : diskAvailableBytes / diskCapacityBytes
}
