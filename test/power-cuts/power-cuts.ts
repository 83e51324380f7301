/** Runs a workload once on real storage, and then recovers from a power cut at many points of its trace. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { fileURLToPath } from 'node:url'
import { assert, messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { PageCache } from './page-cache.ts'
import { type FileEvent, traceFiles } from './trace.ts'
import { type WorkloadName, powerCutWorkloads } from './workloads.ts'

export const canTrace: boolean = existsSync('/usr/bin/strace')

export class PowerCuts {
  readonly #name: WorkloadName
  readonly #seed: bigint
  readonly #events: readonly FileEvent[]

  private constructor(name: WorkloadName, seed: bigint, events: readonly FileEvent[]) {
    this.#name = name
    this.#seed = seed
    this.#events = events
  }

  /** @throws if the workload fails, or if its trace does not reproduce the files that it left */
  static record(name: WorkloadName, seed: bigint): Promise<PowerCuts> {
    return withScratch(async (directory) => {
      mkdirSync(directory)
      const program = fileURLToPath(new URL('workload.fixture.js', import.meta.url))
      const events = await traceFiles(directory, [program, name, directory, `${seed}`])
      replay(events).writeTo(`${directory}-replayed`)
      const { status, stdout } = spawnSync('diff', ['-rq', directory, `${directory}-replayed`])
      assert(status === 0, () => `the trace has missed a change: ${stdout}`)
      return new PowerCuts(name, seed, events)
    })
  }

  get syncKinds(): readonly string[] {
    return [...replay(this.#events).syncKinds].sort()
  }

  /**
   * Cuts the power `count` times, spread over the trace, and returns the first failure. With `ignoredKind`,
   * syncs of that kind have no effect, and only the points at which that could matter are tried.
   */
  async findFailure(count: number, ignoredKind?: string): Promise<string | undefined> {
    const random = seededRandom(this.#seed).fork('power cuts')
    const points = this.#pointsOf(ignoredKind)
    // The fractions of multiples of the golden ratio are evenly spread, wherever the search stops.
    for (let round = 0; round < count && points.length > 0; round += 1) {
      const point = points[Math.floor(((round * 0.618_033_988_75) % 1) * points.length)]
      const before = this.#events.slice(0, point)
      const output = before.filter((event) => event.type === 'output').map((event) => event.text)
      const failure = await withScratch(async (directory) => {
        replay(before, ignoredKind).writeTo(directory, random)
        return await powerCutWorkloads[this.#name].check(directory, this.#seed, output).catch(messageOf)
      })
      if (failure !== undefined) return `after ${describe(before.slice(-3))} (${point}): ${failure}`
    }
    return undefined
  }

  #pointsOf(ignoredKind: string | undefined): readonly number[] {
    const cache = new PageCache(ignoredKind)
    return this.#events
      .map((event, index) => {
        cache.apply(event)
        // LevelDB's diagnostic log is never read.
        const isIrrelevant = event.type === 'sync-begins' || ('path' in event && event.path.endsWith('/LOG'))
        return !isIrrelevant && (ignoredKind === undefined || cache.isExposed) ? index + 1 : undefined
      })
      .filter(isDefined)
  }
}

function replay(events: readonly FileEvent[], ignoredKind?: string): PageCache {
  const cache = new PageCache(ignoredKind)
  for (const event of events) cache.apply(event)
  return cache
}

function describe(events: readonly FileEvent[]): string {
  return events.map((event) => ('path' in event ? `${event.type} ${event.path}` : event.type)).join(', ')
}

/** Passes a path that does not exist yet, and removes it and its siblings afterwards. */
async function withScratch<T>(work: (directory: string) => Promise<T>): Promise<T> {
  const parent = mkdtempSync(`${realpathSync(tmpdir())}/skedia-power-`)
  try {
    return await work(`${parent}/disk`)
  } finally {
    rmSync(parent, { recursive: true, force: true })
  }
}
