/** Scales a plugin's scores to [0, maxNodeScore]. */
import { maxNodeScore, type NodeScore } from './extension-points.ts'

/**
 * Modifies `scores` in place. With `isReversed`, the highest score becomes 0 and zero becomes the maximum.
 */
export function normalizeScores(scores: readonly NodeScore[], isReversed: boolean): void {
  const highest = scores.reduce((max, { score }) => Math.max(max, score), 0)
  for (const entry of scores) {
    const stretched = highest === 0 ? 0 : Math.floor((maxNodeScore * entry.score) / highest)
    entry.score = isReversed ? maxNodeScore - stretched : stretched
  }
}
