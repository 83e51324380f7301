import t from 'tap'
import { type Clock, livenessClock, pollingClock } from '../clock.ts'
import { SimWorld } from './index.ts'

const hourMs = 3_600_000

/** A world in which the disturbance of the process's start has passed, at 100 s. */
async function quietWorld() {
  const world = new SimWorld(1n)
  const process = world.startProcess({ name: 'p', machine: world.machine('p') })
  await world.skip(100_000)
  /** Returns the seconds at which a periodic timer fires. */
  const every = (clock: Clock, periodMs: number): readonly number[] => {
    const seconds: number[] = []
    const arm = (): void => {
      clock.setTimer(periodMs, () => seconds.push(world.nowMs / 1000) && arm())
    }
    arm()
    return seconds
  }
  return { world, process, clock: process.platform.clock, every }
}

t.test('liveness time passes only after a fault', async (t) => {
  const { world, clock, every } = await quietWorld()
  const exact = every(clock, hourMs)
  const heartbeats = every(livenessClock(clock), 40_000)
  await world.skip(2 * hourMs)
  t.same([exact, heartbeats], [[3700, 7300], []])
  world.network.links.cut('p', 'q')
  await world.skip(hourMs)
  t.same(heartbeats, [7340, 7380])
  t.same([clock.monotonicMs(), livenessClock(clock).monotonicMs()], [10_900_000, 180_000])
})

t.test('a poll resumes after a change, at the times that it would have had', async (t) => {
  const { world, clock, every } = await quietWorld()
  const polls = every(pollingClock(clock), 30_000)
  clock.setTimer(1_000_000, () => world.loop.noteChange())
  await world.skip(hourMs)
  t.same(polls, [1120, 1150, 1180, 1210])
})

t.test('a poll that waits for something to age runs at its longest gap', async (t) => {
  const { world, clock, every } = await quietWorld()
  const polls = every(pollingClock(clock, hourMs), 5000)
  await world.skip(2 * hourMs)
  t.same(polls, [3700, 7300])
})

t.test('a request keeps liveness time passing, unless it is stuck', async (t) => {
  const { world, clock, every } = await quietWorld()
  const heartbeats = every(livenessClock(clock), 400)
  world.loop.noteRequest(new Promise(() => {}))
  await world.skip(hourMs)
  t.same(heartbeats, [100.4, 100.8])
})
