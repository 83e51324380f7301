import t from 'tap'
import { SimWorld } from './world.ts'

function start() {
  const world = new SimWorld(1n, { startMs: 0 })
  const process = world.startProcess({ name: 'p', machine: world.machine('p') })
  return { world, process, clock: process.platform.clock }
}

t.test('timers follow clock drift, and a jump affects only the wall clock', async (t) => {
  const { world, process, clock } = start()
  const seen: number[] = []
  clock.setTimer(100, () => seen.push(world.nowMs, clock.monotonicMs(), clock.wallMs()))
  await world.run(50)
  process.machine.clock.rate = 0.5
  process.machine.clock.wallOffsetMs = 1000
  await world.run(500)
  t.same(seen, [150, 100, 1100])
})

t.test('a timer that fell due during a pause can still be cancelled by an earlier one', async (t) => {
  const { world, process, clock } = start()
  const fired: string[] = []
  const second = clock.setTimer(20, () => fired.push('second'))
  clock.setTimer(10, () => {
    fired.push(`first at ${world.nowMs}`)
    second.cancel()
  })
  world.pause(process)
  await world.run(50)
  world.resume(process)
  await world.run(50)
  t.same(fired, ['first at 50'])
})

t.test('late timers without a delay still fire in order', async (t) => {
  const world = new SimWorld(1n)
  const machine = world.machine('m')
  const { clock } = world.startProcess({ name: 'm', machine }).platform
  const fired: string[] = []
  for (const latenessUs of [3000, 0, 5000]) {
    machine.clock.drawLatenessUs = () => latenessUs
    clock.setTimer(0, () => fired.push(`${latenessUs} at ${world.nowMs}`))
  }
  await world.run(10)
  t.same(fired, ['3000 at 3', '0 at 3', '5000 at 5'])
})
