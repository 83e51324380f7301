import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { Feed } from './feed.ts'
import type { StreamEvent } from './protocol.ts'
import { emptyRecording, readStreamEvents, withStreamEvent } from './recording.ts'
import { testFrameAt, hello, objectsWith } from './testing/fixtures.ts'

function setUp() {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'supervisor', machine: world.machine('host') }).platform
  const observers: { publish: (event: StreamEvent) => void; isClosed: boolean }[] = []
  const feed = new Feed(clock, (publish) => {
    const observer = { publish, isClosed: false }
    observers.push(observer)
    publish(hello)
    return {
      details: async () => ({ events: [], logs: [] }),
      close: async () => {
        observer.isClosed = true
      },
    }
  })
  return { world, feed, observers }
}

void t.test('viewers share one observer, which survives a page reload', async (t) => {
  const { world, feed, observers } = setUp()
  t.same(observers, [])
  feed.subscribe().cancel()
  await world.run(1_000)
  const one = feed.subscribe()
  const other = feed.subscribe()
  one.cancel()
  await world.run(10_000)
  t.same(
    observers.map(({ isClosed }) => isClosed),
    [false],
  )
  other.cancel()
  await world.run(10_000)
  t.same(
    observers.map(({ isClosed }) => isClosed),
    [true],
  )
})

void t.test('a late viewer receives the same history as the first', async (t) => {
  const { feed, observers } = setUp()
  const first = feed.subscribe()
  observers[0]?.publish({ type: 'objects', put: objectsWith(2), removed: [] })
  observers[0]?.publish(testFrameAt(1))
  observers[0]?.publish({ type: 'objects', put: [], removed: ['web-0'] })
  const late = feed.subscribe()
  observers[0]?.publish(testFrameAt(2))
  await feed.close()
  for (const source of [first, late]) {
    let recording = emptyRecording
    for await (const events of readStreamEvents(() => source.read()))
      recording = events.reduce(withStreamEvent, recording)
    t.same([...recording.objects.keys()], ['web', 'node-0', 'web-1'])
    t.same(recording.frames, [testFrameAt(1), testFrameAt(2)])
  }
})

void t.test('a viewer that does not read is disconnected', async (t) => {
  const { feed, observers } = setUp()
  const stuck = feed.subscribe()
  for (let count = 0; count < 600; count += 1) observers[0]?.publish(hello)
  t.equal(await stuck.read(), undefined)
})

void t.test('the backlog is read as one batch regardless of chunk boundaries', async (t) => {
  const { feed, observers } = setUp()
  feed.subscribe()
  for (const tick of [1, 2]) observers[0]?.publish(testFrameAt(tick))
  const chunks = Array.from((await feed.subscribe().read()) ?? [], (byte) => Uint8Array.of(byte))
  const batches: string[] = []
  for await (const events of readStreamEvents(async () => chunks.shift()))
    batches.push(events.map(({ type }) => type).join(' '))
  t.same(batches.filter(Boolean), ['hello objects frame frame'])
})
