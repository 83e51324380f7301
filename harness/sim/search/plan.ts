/** Divides the work of `npm run sim` into batches for worker processes. */
import type { Focus, BatchItem, SeedSearch } from './batch.ts'
import { layerNamed } from '../layers/catalog.ts'
import type { TimedWork } from './options.ts'

/** Long batches amortize a worker's JIT warm-up. */
const batchLengthMax = 1000

export function batchesOf(items: readonly BatchItem[], jobs: number): readonly (readonly BatchItem[])[] {
  const length = Math.min(batchLengthMax, Math.ceil(items.length / jobs))
  return Array.from({ length: Math.ceil(items.length / length) }, (_, index) =>
    items.slice(index * length, (index + 1) * length),
  )
}

/**
 * One search per worker. A layer runs in as few workers as possible, because each worker has to load and
 * compile the layer. Workers that share a layer take turns in its seeds. With a focus they share all layers,
 * because it is not yet known which of them matter.
 */
export function searchesOf(
  { layers, base, timeMs }: TimedWork,
  jobs: number,
  focus?: Focus,
): readonly SeedSearch[] {
  const shareOf = (names: readonly string[]): number =>
    names.reduce((sum, name) => sum + layerNamed(name).share, 0)
  const groups = Array.from({ length: focus ? 1 : Math.min(jobs, layers.length) }, (): string[] => [])
  for (const name of layers.toSorted((a, b) => shareOf([b]) - shareOf([a])))
    groups.toSorted((a, b) => shareOf(a) - shareOf(b))[0]?.push(name)
  return groups.flatMap((names, group) => {
    const stride = Math.ceil((jobs - group) / groups.length)
    return Array.from({ length: stride }, (_, offset) => ({
      layers: names.map((name) => ({ name, base: String(base + BigInt(offset)), stride })),
      wallMs: timeMs,
      ...(focus && { focus }),
    }))
  })
}
