import t from 'tap'
import { type Track, worstGaps } from './progress-record.ts'
import { SimWorld } from '../../platform/sim/index.ts'
import { watchProgress } from './progress-oracle.ts'

/** The violated oracles of a fault of one minute, during which pods are bound only at some times. */
async function violated(isWorking: (ms: number) => boolean, quorum = true): Promise<readonly string[]> {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'check', machine: world.machine('check') }).platform
  const sinceMs = clock.monotonicMs()
  const track: Track = { kind: 'bind', successes: [] }
  for (let ms = 100; ms < 90_000; ms += 100)
    if (isWorking(ms))
      clock.setTimer(ms, () => track.successes.push({ startMs: sinceMs + ms - 10, endMs: sinceMs + ms }))
  const probe = { gaps: (fromMs: number) => worstGaps([track], fromMs, clock.monotonicMs()) }
  const verdict = watchProgress({
    clock,
    probe,
    sinceMs,
    holdMs: 60_000,
    boundMs: 5000,
    status: async () => ({ quorum, problems: [] }),
  })
  await world.run(90_000)
  return (await verdict).violations.map(({ checker }) => checker)
}

void t.test('work must go on throughout a fault, and status must report it if it does not', async (t) => {
  t.same(await violated((ms) => ms > 4000), [])
  t.same(await violated((ms) => ms > 7000), ['progress', 'status'])
  t.same(await violated((ms) => ms > 7000, false), ['progress'])
  t.same(await violated((ms) => ms < 59_000), ['progress', 'status'], 'a stall that begins at the end')
})
