/** The run-time side of `instrument.ts`. Probes only count, so a run has the same trace without them. */

/** Keeps the description of a focus within the size of one command-line argument. */
export const probesMax = 100_000

/** A file with probes sets this when it is loaded. */
export const probed: { isLoaded: boolean } = { isLoaded: false }

const counts = new Uint32Array(probesMax)
let isHitSinceRequest = false
/**
 * By site, the number of requests with a probe hit since the request before, minus the number without one.
 */
const siteScores = new Map<string, number>()

/** @public instrumented code calls it */
export function hit(probe: number): void {
  counts[probe] = (counts[probe] ?? 0) + 1
  isHitSinceRequest = true
}

/** Hits `probe` if the value is truthy, and otherwise the next one. @public instrumented code calls it */
export function branch<T>(probe: number, value: T): T {
  hit(value ? probe : probe + 1)
  return value
}

/** Call for each request of a component; see `races/races.ts` for sites. */
export function noteRequest(site: string): void {
  siteScores.set(site, (siteScores.get(site) ?? 0) + (isHitSinceRequest ? 1 : -1))
  isHitSinceRequest = false
}

export interface Hits {
  /** By probe. Those that were not hit are absent. */
  readonly counts: ReadonlyMap<number, number>
  /** The sites at which most requests came directly after instrumented code. */
  readonly sites: readonly string[]
}

/** Whether the probe was hit since the last call of `takeHits`. */
export function isHit(probe: number): boolean {
  return counts[probe] !== 0
}

/** Returns what has happened since the last call. */
export function takeHits(probeCount: number): Hits {
  const hits = {
    counts: new Map([...counts.subarray(0, probeCount).entries()].filter(([, count]) => count > 0)),
    sites: [...siteScores].filter(([, score]) => score > 0).map(([site]) => site),
  }
  counts.fill(0, 0, probeCount)
  siteScores.clear()
  return hits
}
