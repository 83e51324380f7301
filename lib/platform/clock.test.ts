import t from 'tap'
import { coalescingClock } from './clock.ts'
import { SimWorld } from './sim/index.ts'

t.test(
  'long timers of a coalescing clock end together and never early, and short ones are exact',
  async (t) => {
    const world = new SimWorld(1n)
    const { platform } = world.startProcess({ name: 'p', machine: world.machine('p') })
    const clock = coalescingClock(platform.clock, 1000)
    await world.run(1000 - (clock.monotonicMs() % 1000))
    const startMs = clock.monotonicMs()
    const firedMs: number[] = []
    for (const delayMs of [4100, 10_001, 10_900, 11_100])
      clock.setTimer(delayMs, () => firedMs.push(Math.round(clock.monotonicMs() - startMs)))
    await world.run(20_000)
    t.same(firedMs, [4100, 11_000, 11_000, 12_000])
  },
)
