/** What the record of elections costs a store, and how long the report of a large history takes to open. */
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { launchPage } from '../../dashboard/testing/chromium.ts'
import { keep, type RegisterOperation } from '../testing.ts'
import { printHeading, printRow, withCleanup } from './driver.ts'
import { median, spread } from './statistics.ts'
import { closedLoop } from './store/closed-loop.ts'
import { SkediaCluster } from './store/skedia-cluster.ts'

export interface RecordingBenchOptions {
  readonly rounds: number
  readonly seconds: number
  readonly clients: readonly number[]
  readonly port: number
}

/** Two stores take turns under the same load, so that a drift of the machine affects both alike. */
export async function benchRecording({
  rounds,
  seconds,
  clients: counts,
  port,
}: RecordingBenchOptions): Promise<void> {
  const home = mkdtempSync(`${tmpdir()}/skedia-recording-`)
  const record = `${home}/members.jsonl`
  const clusters = ['', record].map(
    (file, index) =>
      new SkediaCluster({
        directory: `${home}/${index}`,
        basePort: port + 30 * index,
        isTls: false,
        env: { SKEDIA_ELECTIONS_FILE: file },
      }),
  )
  const measure = async (): Promise<void> => {
    for (const cluster of clusters) await cluster.open()
    const drivers = await Promise.all(clusters.map((cluster) => cluster.native().connect()))
    const value = new Uint8Array(256)
    printHeading(['clients', 'puts/s without', 'puts/s with the record', 'median cost', 'bytes recorded'])
    for (const clients of counts) {
      const sides = drivers.map((driver) => ({
        rates: Array<number>(),
        load: {
          clients,
          seconds,
          warmUpMs: 100,
          pids: new Map(),
          request: (n: number) => driver.put(`key${n % 1000}`, value),
        },
      }))
      for (const { load } of sides) await closedLoop({ ...load, seconds: 4 * seconds })
      const sizeBytes = statSync(record).size
      for (let round = 0; round < rounds; round += 1)
        for (const { rates, load } of round % 2 === 0 ? sides : sides.toReversed())
          rates.push((await closedLoop(load)).perSecond)
      const [plain = [], recorded = []] = sides.map(({ rates }) => rates)
      const cost = median(plain.map((rate, round) => 1 - (recorded[round] ?? 0) / rate))
      printRow([
        clients,
        spread(plain),
        spread(recorded),
        `${(100 * cost).toFixed(1)} %`,
        statSync(record).size - sizeBytes,
      ])
    }
    for (const driver of drivers) await driver.close()
  }
  await withCleanup(measure, async () => {
    for (const cluster of clusters) await cluster.close()
    rmSync(home, { recursive: true })
  })
}

/** Ten clients share a register, and the last read is stale, so the longest valid order has all the rest. */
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
    const [opensMs, fitsMs]: [number[], number[]] = [[], []]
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
