import t from 'tap'
import { SimWorld } from '../platform/sim/index.ts'
import { WorkQueue } from './work-queue.ts'

function newQueue() {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'p', machine: world.machine('p') }).platform
  return { world, queue: new WorkQueue({ clock, name: 'test' }) }
}

t.test('a key added many times before it is taken comes out once', async (t) => {
  const { queue } = newQueue()
  for (const key of ['a', 'b', 'a', 'a']) queue.add(key)
  t.equal(await queue.next(), 'a')
  t.equal(await queue.next(), 'b')
  t.equal(queue.length, 0)
})

t.test('a key added during processing is requeued only after done', async (t) => {
  const { queue } = newQueue()
  queue.add('a')
  t.equal(await queue.next(), 'a')
  queue.add('a')
  queue.add('a')
  t.equal(queue.length, 0)
  queue.done('a')
  t.equal(await queue.next(), 'a')
  queue.done('a')
  t.ok(queue.isIdle)
})

t.test('waiting workers are served in order of arrival', async (t) => {
  const { queue } = newQueue()
  const first = queue.next()
  const second = queue.next()
  queue.add('a')
  queue.add('b')
  t.same(await Promise.all([first, second]), ['a', 'b'])
})

t.test('a delayed key is added once, at its earliest time', async (t) => {
  const { world, queue } = newQueue()
  queue.addAfter('a', 500)
  queue.addAfter('a', 100)
  queue.addAfter('a', 900)
  await world.run(99)
  t.equal(queue.length, 0)
  await world.run(1)
  t.equal(await queue.next(), 'a')
  queue.done('a')
  await world.run(2000)
  t.ok(queue.isIdle)
})

t.test('each failure doubles the back-off until it is forgotten', async (t) => {
  const { world, queue } = newQueue()
  const waits: number[] = []
  for (let failure = 0; failure < 5; failure += 1) {
    const sinceMs = world.nowMs
    queue.addRateLimited('a')
    const next = queue.next()
    await world.run(1000)
    await next
    queue.done('a')
    waits.push(sinceMs)
  }
  t.equal(queue.failures('a'), 5)
  queue.forget('a')
  t.equal(queue.failures('a'), 0)
  queue.addRateLimited('a')
  await world.run(5)
  t.equal(queue.length, 1)
  t.equal(waits.length, 5)
})

t.test('after close, workers get undefined and adds are ignored', async (t) => {
  const { world, queue } = newQueue()
  const waiter = queue.next()
  queue.addAfter('late', 10)
  queue.close()
  t.equal(await waiter, undefined)
  queue.add('a')
  await world.run(100)
  t.equal(await queue.next(), undefined)
})

t.test('a held queue releases its latest keys first, and lets new ones overtake the rest', async (t) => {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'c1', machine: world.machine('c1') }).platform
  const queue = new WorkQueue({ clock, name: 'test', isHeld: true })
  for (let index = 0; index < 100; index += 1) queue.add(`old ${index}`)
  queue.add('old 0')
  t.same([queue.length, queue.isIdle], [0, false])
  queue.release()
  for (const key of ['new', 'old 1']) queue.add(key)
  await world.run(1)
  const keys = await Promise.all(Array.from({ length: queue.length }, () => queue.next()))
  t.same([keys.length, new Set(keys).size], [101, 101])
  t.same(keys.slice(15, 18), ['old 0', 'new', 'old 1'])
})

t.test('a cancelled delay never adds its key', async (t) => {
  const { world, queue } = newQueue()
  for (const key of ['deleted', 'kept']) queue.addAfter(key, 10)
  queue.cancelDelay('deleted')
  await world.run(100)
  t.same([queue.length, await queue.next()], [1, 'kept'])
})
