import t from 'tap'
import { DeadlineExceeded } from '../clock.ts'
import { DialTimeouts } from './dial-timeouts.ts'
import { SimWorld } from '../sim/index.ts'
import { SlowdownMeter, slowdownMax, stretched, stretchMs } from './slowdown.ts'

function setUp() {
  const world = new SimWorld(1n)
  const machine = world.machine('m')
  const process = world.startProcess({ name: 'p', machine })
  return { world, machine, process, clock: process.platform.clock }
}

t.test('the slowdown rises with the first long waits, and is gone a minute after the last', async (t) => {
  let waits = { count: 0, totalMs: 0 }
  const meter = new SlowdownMeter(() => waits)
  const after = (nowMs: number, count: number, eachMs: number): number => {
    waits = { count: waits.count + count, totalMs: waits.totalMs + count * eachMs }
    return meter.at(nowMs)
  }
  t.equal(after(1000, 30, 30), 1, 'ordinary contention')
  t.equal(after(2000, 1, 80), 1, 'one unlucky wait')
  t.equal(after(3000, 2, 500), slowdownMax)
  t.ok(after(13_000, 100, 1) > 20)
  t.equal(after(63_000, 100, 1), 1)
})

t.test('stretching keeps the order of timeouts, and adds a bounded time to long ones', async (t) => {
  t.equal(stretchMs(260, 1), 260)
  t.equal(stretchMs(260, 10), 2600)
  t.equal(stretchMs(10_000, 10), 28_000)
  t.equal(stretchMs(15_000, 10), 33_000)
})

t.test(
  'a stretched timer is exact on a healthy machine, and covers starvation that begins later',
  async (t) => {
    const { world, machine, clock } = setUp()
    const firedMs: number[] = []
    const start = () => stretched(clock).setTimer(1000, () => firedMs.push(world.nowMs))
    start()
    await world.run(2000)
    t.same(firedMs, [1000])
    start()
    machine.busyLoops = 120
    const work = (): void => {
      clock.setTimer(10, work)
    }
    work()
    await world.run(10_000)
    t.equal(firedMs.length, 1)
    await world.run(40_000)
    t.equal(firedMs.length, 2)
  },
)

t.test('a process that was stopped does not take its machine for slow', async (t) => {
  const { world, process, clock } = setUp()
  clock.setTimer(10, () => {})
  world.pause(process)
  await world.run(5000)
  world.resume(process)
  await world.run(1)
  t.equal(clock.slowdown(), 1)
})

t.test('timeouts lengthen the handshake but not the connect, until a dial ends otherwise', async (t) => {
  const timeouts = new DialTimeouts(setUp().clock)
  const limits = Array.from({ length: 5 }, () => {
    const { timeoutMs, handshakeTimeoutMs } = timeouts.next()
    timeouts.ended(new DeadlineExceeded('dial', handshakeTimeoutMs))
    return `${timeoutMs} ${handshakeTimeoutMs}`
  })
  t.same(limits, ['1000 2000', '1000 4000', '1000 8000', '1000 16000', '1000 16000'])
  timeouts.ended(undefined)
  t.equal(timeouts.next().handshakeTimeoutMs, 2000)
})
