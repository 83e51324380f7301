/** What the record of elections costs a store, and how long the report of a large history takes to open. */
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { launchPage } from '../../cluster/dashboard/testing/chromium.ts'
import { cpuStacks, totalStackWeight } from '../../lib/platform/node/profiling/stacks.ts'
import { keep, type RegisterOperation } from '../../cli/exports/testing.ts'
import { printHeading, printRow, withCleanup } from './driver.ts'
import { spread } from './statistics.ts'
import { closedLoop } from './store/closed-loop.ts'
import { SkediaCluster } from './store/skedia-cluster.ts'

export interface RecordingBenchOptions {
  readonly seconds: number
  readonly clients: readonly number[]
  readonly port: number
}

const recorderFiles = /\/(turn-recorder|node\/recorder)\.ts$/
const warmUpSeconds = 3

/**
 * Measures the cost of recording elections. The throughput of two identical stores differs by several
 * percent, which is more than that cost. So the benchmark counts the profiler's samples in the recorder
 * instead. Their share is an upper bound on the loss of throughput.
 */
export async function benchRecording({
  seconds,
  clients: counts,
  port,
}: RecordingBenchOptions): Promise<void> {
  const directory = `${tmpdir()}/skedia-recording-${process.pid}`
  const record = `${directory}/members.jsonl`
  const cluster = new SkediaCluster({
    directory,
    basePort: port,
    isTls: false,
    env: { SKEDIA_ELECTIONS_FILE: record },
  })
  const measure = async (): Promise<void> => {
    await cluster.open()
    const driver = await cluster.native().connect()
    const value = new Uint8Array(256)
    const request = (n: number) => driver.put(`key${n % 1000}`, value)
    printHeading(['clients', 'puts/s', 'busy samples', 'in the recorder', 'at most', 'bytes recorded'])
    for (const clients of counts) {
      const load = { clients, seconds, request, pids: new Map() }
      await closedLoop({ ...load, seconds: warmUpSeconds })
      const sizeBytes = statSync(record).size
      const [{ perSecond }, ...recordings] = await Promise.all([
        closedLoop(load),
        ...cluster.members.map((member) => cluster.profile(member, 'flame', seconds * 1000)),
      ])
      const stacks = recordings.flatMap(({ tool, profile }) => (tool === 'flame' ? cpuStacks(profile) : []))
      const all = totalStackWeight(stacks)
      const own = totalStackWeight(
        stacks.filter(({ frames }) => frames.some(({ url }) => recorderFiles.test(url))),
      )
      // The upper end of the 95 % confidence interval of a Poisson count.
      const shares = [own, (Math.sqrt(own + 1) + 0.98) ** 2].map(
        (count) => `${((100 * count) / all).toFixed(2)} %`,
      )
      printRow([clients, Math.round(perSecond), all, ...shares, statSync(record).size - sizeBytes])
    }
    await driver.close()
  }
  await withCleanup(measure, () => cluster.close())
}

/**
 * Measures the report of a large history. Ten clients share a register, and only the last read is stale, so
 * the longest valid order contains all other operations.
 */
export async function benchReport({
  operations,
  rounds,
}: {
  readonly operations: number
  readonly rounds: number
}): Promise<void> {
  const history = Array.from(
    { length: operations },
    (_, id): RegisterOperation => ({
      client: `c${id % 10}`,
      callMs: id,
      returnMs: id + 0.5 + (id % 7) / 5,
      ...(id === operations - 1
        ? { type: 'read', value: 0 }
        : { type: id % 2 ? 'read' : 'write', value: id - (id % 2) }),
    }),
  )
  const home = mkdtempSync(`${tmpdir()}/skedia-report-`)
  const path = `${keep(history, 'large', home)}/report.html`
  const { page, close } = await launchPage()
  const painted = () =>
    page.evaluate<number>(
      'new Promise((done) => requestAnimationFrame(() => setTimeout(() => done(performance.now()))))',
    )
  const measure = async (): Promise<void> => {
    const opensMs: number[] = []
    const fitsMs: number[] = []
    for (let round = 0; round < rounds; round += 1) {
      await page.goto('about:blank')
      await page.goto(`file://${path}`)
      await page.locator('.chart .conflict').first().waitFor()
      const openMs = await painted()
      await page.keyboard.press('0')
      opensMs.push(openMs)
      fitsMs.push((await painted()) - openMs)
    }
    printHeading(['operations', 'MB', 'ms until the violation is drawn', 'ms to zoom out to all'])
    printRow([operations, (statSync(path).size / 1e6).toFixed(1), spread(opensMs), spread(fitsMs)])
  }
  await withCleanup(measure, () => close().then(() => rmSync(home, { recursive: true })))
}
