import t from 'tap'
import type { Clock } from '../../../lib/platform/clock.ts'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import { parseRequestInfo } from '../request-info.ts'
import { flowOf } from './flow-control.fixture.ts'
import { costPerIteration, Pacer } from './pacer.ts'

const create = 'POST /api/v1/namespaces/x/configmaps'
const lease = 'PUT /apis/coordination.k8s.io/v1/namespaces/x/leases/l'
const event = 'POST /api/v1/namespaces/x/events'
/** The duration of one event loop iteration in the model server. */
const iterationMs = 100
const capacityPerSecond = (costPerIteration * 1000) / iterationMs

function modelServer() {
  const world = new SimWorld(1n)
  const base = world.startProcess({ name: 'a1', machine: world.machine('a1') }).platform.clock
  const clock: Clock = {
    ...base,
    setTimer: (delayMs, callback) => base.setTimer(delayMs || iterationMs, callback),
  }
  const pacer = new Pacer(clock)
  const flow = flowOf(clock, { pacer })
  /** A client of user `name`, who is in the group of the same name. */
  const client = (name: string, request: string, { userAgent = '', isStuck = false } = {}) => {
    const [method = '', url = ''] = request.split(' ')
    const user = { name, uid: '', groups: [name, 'system:authenticated'], extra: {} }
    const seen = { sent: 0, served: 0, slowestMs: 0, rejections: [] as unknown[] }
    const sendOne = async () => {
      const startMs = world.nowMs
      seen.sent += 1
      const seats = await flow
        .classify(parseRequestInfo(method, url), user)
        .enter(new AbortController().signal, { userAgent })
      seen.served += 1
      seen.slowestMs = Math.max(seen.slowestMs, world.nowMs - startMs)
      if (!isStuck) seats.release()
    }
    const send = (count = 1) => {
      for (let i = 0; i < count; i += 1) sendOne().catch((error: unknown) => seen.rejections.push(error))
    }
    return Object.assign(seen, { send })
  }
  return { world, pacer, client }
}

for (const flooder of ['system:masters', 'system:nodes', 'jane'])
  t.test(`ten times capacity from ${flooder} delays neither Leases nor kubectl`, async (t) => {
    const { world, pacer, client } = modelServer()
    const flood = client(flooder, create)
    const others = [
      client('system:kube-scheduler', lease),
      client('system:nodes', lease),
      client('system:masters', 'GET /api/v1/nodes', { userAgent: 'kubectl' }),
    ]
    const seconds = 5
    while (world.nowMs < seconds * 1000) {
      flood.send(10 * costPerIteration)
      for (const other of others) other.send()
      await world.run(iterationMs)
    }
    const rate = [flood, ...others].reduce((sum, { served }) => sum + served, 0) / seconds / capacityPerSecond
    t.ok(rate > 0.95 && rate < 1.1, `completed work stays at capacity: ${rate}`)
    t.ok(flood.sent - flood.served - flood.rejections.length <= 2_000, 'the queue is bounded')
    t.match(flood.rejections[0], { code: 429, status: { details: { retryAfterSeconds: 1 } } })
    t.ok(pacer.isOverloaded)

    const recorder = client('system:kube-scheduler', event)
    recorder.send()
    await world.run(20_000)
    t.match(recorder.rejections, [{ code: 429 }], 'events are rejected first')
    for (const { sent, served, slowestMs } of others)
      t.same([served, slowestMs <= 2 * iterationMs], [sent, true])
    t.equal(flood.served + flood.rejections.length, flood.sent)
    t.notOk(pacer.isOverloaded, 'the server recovers by itself')
  })

t.test('iterations are short while connections arrive, and a burst is not overload', async (t) => {
  const { world, pacer, client } = modelServer()
  const burst = client('system:masters', create)
  burst.send(100)
  pacer.noteConnection()
  await world.run(iterationMs + 1)
  t.equal(burst.served, costPerIteration + 2)
  await world.run(4 * iterationMs)
  t.equal(burst.served, costPerIteration + 5 * 2, 'they stay short for the handshake and the first request')
  await world.run(1_000)
  t.same([burst.served, pacer.isOverloaded], [100, false])
})

t.test('requests that wait for a webhook do not block their lane', async (t) => {
  const { world, client } = modelServer()
  const stuck = client('system:masters', create, { isStuck: true })
  stuck.send(500)
  await world.run(5_000)
  t.equal(stuck.served, 500)
})

t.test('only a busy server delays rejections, and it spaces them out up to a limit', async (t) => {
  const { world, pacer, client } = modelServer()
  t.equal(pacer.nextRejectionDelayMs(), 0)
  client('system:masters', create).send(100)
  await world.run(1)
  const delaysMs = Array.from({ length: 5_000 }, () => Math.round(pacer.nextRejectionDelayMs()))
  t.same([delaysMs[0], delaysMs[125], delaysMs.at(-1)], [1_000, 2_000, 10_000])
})
