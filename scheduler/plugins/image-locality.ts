/**
 * Prefers nodes that already have the pod's images. An image is weighted by its size times the fraction of
 * nodes that have it, so that a rare image does not attract every pod to one node.
 */
import type { NodeInfo } from '../cache/node-info.ts'
import type { SchedulingSnapshot } from '../cache/snapshot.ts'
import { StateSlot } from '../framework/cycle-state.ts'
import { maxNodeScore, type Plugin } from '../framework/extension-points.ts'
import type { Handle } from '../framework/handle.ts'

const mebibyte = 1024 * 1024
/** Less than this is pulled quickly anyway. */
const thresholdBytes = 23 * mebibyte
const perContainerMaxBytes = 1000 * mebibyte

export function imageLocality(handle: Handle): Plugin {
  const imageNames = new StateSlot<readonly string[]>()
  return {
    name: 'ImageLocality',
    preScore(state, { pod }) {
      const containers = [...(pod.spec.initContainers ?? []), ...pod.spec.containers]
      imageNames.write(
        state,
        containers.map(({ image }) => normalizedImageName(image)),
      )
      return undefined
    },
    score(state, _pod, node) {
      const images = imageNames.read(state) ?? []
      const snapshot = handle.snapshot()
      const sum = images.reduce((bytes, image) => bytes + spreadBytes(image, node, snapshot), 0)
      const max = perContainerMaxBytes * images.length
      const bounded = Math.min(Math.max(sum, thresholdBytes), max)
      return max <= thresholdBytes
        ? 0
        : Math.floor((maxNodeScore * (bounded - thresholdBytes)) / (max - thresholdBytes))
    },
  }
}

function spreadBytes(name: string, node: NodeInfo, snapshot: SchedulingSnapshot): number {
  const bytes = node.imageBytes.get(name)
  if (bytes === undefined || snapshot.nodes.length === 0) return 0
  return Math.floor(bytes * (snapshot.nodesWithImage(name) / snapshot.nodes.length))
}

/** Appends `:latest` if the image has no tag. */
function normalizedImageName(image: string): string {
  return image.lastIndexOf(':') <= image.lastIndexOf('/') ? `${image}:latest` : image
}
