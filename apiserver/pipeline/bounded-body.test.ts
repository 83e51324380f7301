import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { withBoundedBody } from './bounded-body.ts'

function setUp(chunks: number) {
  const world = new SimWorld(1n)
  const { clock, log } = world.startProcess({ name: 'a1', machine: world.machine('a1') }).platform
  const seen = { ends: 0, isCancelled: false }
  let left = chunks
  const source = {
    read: async () => (left-- > 0 ? Uint8Array.of(1) : undefined),
    cancel: () => {
      seen.isCancelled = true
    },
  }
  const bound = {
    clock,
    log,
    path: '/api/v1/secrets',
    leftMs: 5000,
    onEnd: () => {
      seen.ends += 1
    },
  }
  return { world, seen, body: withBoundedBody({ status: 200, headers: {}, body: source }, bound).body }
}

void t.test('a streamed response keeps its seats until it has been read', async (t) => {
  const { world, seen, body } = setUp(1)
  await body.read()
  t.equal(seen.ends, 0)
  await body.read()
  await world.run(10_000)
  t.same([seen.ends, world.logLines.filter((line) => line.includes('cut off'))], [1, []])
})

void t.test('a response that its client does not read ends at the deadline, with an error', async (t) => {
  const { world, seen, body } = setUp(10)
  await world.run(5001)
  t.same(seen, { ends: 1, isCancelled: true })
  await t.rejects(body.read(), /sending \/api\/v1\/secrets/)
  t.equal(seen.ends, 1)
  t.match(world.logLines.at(-1), 'a response has been cut off')
})
