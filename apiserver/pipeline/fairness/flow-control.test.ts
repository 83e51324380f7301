import t from 'tap'
import { flowSchemaObjects, priorityLevelObjects } from '../../../lib/api/flowcontrol/bootstrap-objects.ts'
import { createNodeMetrics } from '../../../lib/platform/node/metrics.ts'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import type { User } from '../../authn/user.ts'
import { parseRequestInfo } from '../request-info.ts'
import { flowConfigOf } from './flow-config.ts'
import { flowOf } from './flow-control.fixture.ts'
import type { FlowControl, SeatReservation } from './flow-control.ts'
import { matchFlow } from './flow-match.ts'
import { exposeLevels } from './flow-metrics.ts'
import { QueueSet } from './queue-set.ts'
import { dealHand } from './shuffle-shard.ts'
import { seatsOf } from './work-estimate.ts'

const user = (name: string, ...groups: readonly string[]): User => ({
  name,
  uid: '',
  groups: [...groups, 'system:authenticated'],
  extra: {},
})
const jane = user('jane')
const node = user('system:node:n1', 'system:nodes')
const account = (namespace: string, name: string) =>
  user(`system:serviceaccount:${namespace}:${name}`, 'system:serviceaccounts')
const lease = parseRequestInfo('PUT', '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n1')
const write = parseRequestInfo('POST', '/api/v1/namespaces/x/configmaps')
const config = (seats: number, levels = priorityLevelObjects) =>
  flowConfigOf(seats, { schemas: flowSchemaObjects, levels })

function setUp(options: Parameters<typeof flowOf>[1] = {}) {
  const world = new SimWorld(7n)
  const { platform } = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  return { world, flow: flowOf(platform.clock, options) }
}

/** Sends concurrent requests. The results fill in as the simulation runs. */
function send(flow: FlowControl, who: User, count: number, signal?: AbortSignal) {
  const reservations: SeatReservation[] = []
  const refused: unknown[] = []
  for (let i = 0; i < count; i += 1)
    void flow
      .classify(who === node ? lease : write, who)
      .enter(signal ?? new AbortController().signal)
      .then(
        (reservation) => reservations.push(reservation),
        (error: unknown) => refused.push(error),
      )
  return { reservations, refused }
}

void t.test('each client is classified into the same flow as in Kubernetes', (t) => {
  const rows: readonly (readonly [User, string, string])[] = [
    [user('admin', 'system:masters'), 'GET /api/v1/pods', 'exempt'],
    [jane, 'GET /readyz', 'probes'],
    [jane, 'GET /api/v1/pods', 'global-default'],
    [node, 'PUT /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n1', 'system-node-high'],
    [node, 'PATCH /api/v1/nodes/n1/status', 'system-node-high'],
    [node, 'GET /api/v1/pods', 'system-nodes'],
    [user('system:kube-scheduler'), 'GET /api/v1/pods', 'kube-scheduler'],
    [
      user('system:kube-scheduler'),
      'PUT /apis/coordination.k8s.io/v1/namespaces/kube-system/leases/s',
      'system-leader-election',
    ],
    [account('kube-system', 'job-controller'), 'GET /api/v1/pods', 'kube-system-service-accounts'],
    [account('x', 'app'), 'GET /api/v1/pods', 'service-accounts'],
  ]
  for (const [who, request, expected] of rows) {
    const [method = '', url = ''] = request.split(' ')
    const flow = matchFlow(config(600).flows, parseRequestInfo(method, url), who)
    t.equal(flow?.schema.metadata.name, expected, `${who.name} ${request}`)
  }
  t.end()
})

void t.test('levels get seats in proportion to their shares, and reserve those they do not lend', (t) => {
  const { levels } = config(600)
  const seats = (name: string) => {
    const level = levels.get(name)
    return [level?.lowerSeats, level?.nominalSeats, level?.upperSeats]
  }
  t.same(seats('global-default'), [24, 49, 600])
  t.same(seats('node-high'), [73, 98, 600])
  t.same(seats('leader-election'), [25, 25, 600])
  t.end()
})

void t.test('a user who floods the server does not starve nodes', async (t) => {
  const { world, flow } = setUp()
  const flood = send(flow, jane, 1_000)
  await world.run(1)
  t.ok(flood.reservations.length > 49, 'idle seats are borrowed')
  t.ok(flood.reservations.length < 600, 'not all of them')
  t.ok(flood.refused.length > 0, 'queues are bounded')
  t.match(flood.refused[0], { code: 429, status: { details: { retryAfterSeconds: 1 } } })
  const nodes = send(flow, node, 98)
  const other = send(flow, user('eve'), 1)
  await world.run(1)
  t.equal(nodes.reservations.length, 98, 'nodes get their nominal seats even if these were lent')
  t.equal(other.reservations.length, 0)
  for (const reservation of flood.reservations.splice(0)) reservation.release()
  await world.run(1)
  t.equal(other.reservations.length, 1, 'another user has a turn before the rest of the flood')
})

void t.test('a queued request is rejected on timeout and removed on cancellation', async (t) => {
  const { world, flow } = setUp({ seats: 12, waitMsMax: 1_000 })
  const controller = new AbortController()
  send(flow, jane, 100)
  const gone = send(flow, user('eve'), 1, controller.signal)
  const queued = send(flow, user('bob'), 1)
  await world.run(500)
  controller.abort(new Error('gone'))
  await world.run(1)
  t.match(gone.refused, [{ message: 'gone' }])
  t.same(queued.refused, [])
  await world.run(600)
  t.match(queued.refused, [{ code: 429 }])
})

void t.test('a level without queues rejects immediately, and an exempt level never rejects', async (t) => {
  const rejecting = priorityLevelObjects.map((level) =>
    level.metadata.name === 'global-default'
      ? {
          ...level,
          spec: {
            type: 'Limited',
            limited: {
              nominalConcurrencyShares: 20,
              borrowingLimitPercent: 0,
              limitResponse: { type: 'Reject' },
            },
          },
        }
      : level,
  )
  const fixed = config(600, rejecting)
  const { world, flow } = setUp({ config: () => fixed })
  const users = send(flow, jane, 60)
  const admins = send(flow, user('admin', 'system:masters'), 2_000)
  await world.run(1)
  t.same([users.reservations.length, users.refused.length], [49, 11])
  t.equal(admins.reservations.length, 2_000)
})

void t.test('queued requests survive reconfiguration and deletion of their level', async (t) => {
  let current = config(12)
  const { world, flow } = setUp({ config: () => current })
  const waiting = send(flow, jane, 40)
  await world.run(1)
  const first = waiting.reservations.splice(0)
  t.ok(first.length < 40)
  current = config(12, priorityLevelObjects.slice(0, 2))
  for (const reservation of first) reservation.release()
  for (let turn = 0; turn < 40; turn += 1) {
    await world.run(1)
    for (const reservation of waiting.reservations) reservation.release()
  }
  t.equal(first.length + waiting.reservations.length, 40)
  t.same(waiting.refused, [])
  t.same(
    flow.describe().map(({ config: level }) => level.name),
    ['catch-all', 'exempt'],
  )
})

void t.test('queues are ordered by service received, not by demand', (t) => {
  const queues = new QueueSet<{ flow: string; seats: number; name: string }>({
    queues: 512,
    handSize: 1,
    queueLengthMax: 100,
  })
  for (let i = 0; i < 20; i += 1) queues.add({ flow: 'greedy', seats: 1, name: 'greedy' })
  for (let i = 0; i < 3; i += 1) {
    queues.take()?.ended(100)
  }
  for (let i = 0; i < 3; i += 1) queues.add({ flow: 'modest', seats: 1, name: 'modest' })
  const order = Array.from({ length: 4 }, () => {
    const served = queues.take()
    served?.ended(10)
    return served?.request.name
  })
  t.same(order, ['modest', 'modest', 'modest', 'greedy'])
  t.end()
})

void t.test('a hand is deterministic, has no duplicates and rarely equals another flow’s', (t) => {
  const hands = Array.from({ length: 200 }, (_, at) => [...dealHand(`flow ${at}`, 128, 6)])
  t.ok(hands.every((hand) => new Set(hand).size === 6 && hand.every((card) => card >= 0 && card < 128)))
  t.same([...dealHand('flow 0', 128, 6)], hands[0])
  t.equal(new Set(hands.map((hand) => [...hand].sort().join())).size, 200)
  t.same([...dealHand('x', 3, 8)].sort(), [0, 1, 2])
  t.end()
})

void t.test('a list takes seats in proportion to the objects it examines', (t) => {
  const seats = (url: string, objects: number) =>
    seatsOf(parseRequestInfo('GET', url), objects, { nominalSeats: 245 })
  t.equal(seats('/api/v1/pods', 50), 1)
  t.equal(seats('/api/v1/pods', 450), 5)
  t.equal(seats('/api/v1/pods', 50_000), 10)
  t.equal(seats('/api/v1/pods?limit=100&continue=x', 50_000), 2)
  t.equal(seats('/api/v1/pods?watch=1&resourceVersion=7', 50_000), 1)
  t.equal(seats('/api/v1/pods?watch=1', 50_000), 10)
  t.equal(seats('/api/v1/namespaces/x/pods/a', 50_000), 1)
  t.end()
})

void t.test('metrics use the upstream names', async (t) => {
  const metrics = createNodeMetrics()
  const { world, flow } = setUp({ metrics })
  exposeLevels(metrics, flow)
  const held = send(flow, jane, 3)
  await world.run(1)
  held.reservations[0]?.release()
  const text = await metrics.expose()
  const labels = '{flow_schema="global-default",priority_level="global-default"}'
  t.match(text, `apiserver_flowcontrol_dispatched_requests_total${labels} 3`)
  t.match(text, 'apiserver_flowcontrol_current_executing_seats{priority_level="global-default"} 2')
  t.match(text, 'apiserver_flowcontrol_nominal_limit_seats{priority_level="node-high"} 98')
  t.match(text, 'apiserver_current_inflight_requests{request_kind="mutating"} 3')
})
