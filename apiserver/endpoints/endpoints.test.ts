import t from 'tap'
import { createNodeMetrics } from '../../lib/platform/node/metrics.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { StoreError } from '../../store/client/store-client.ts'
import { pluginTimer } from '../admission/measured-plugins.ts'
import { admissionChain, type Attributes } from '../admission/plugin.ts'
import { MemoryStore } from '../memory-store.fixture.ts'
import { ServerWorld } from '../server.fixture.ts'
import { keyBytes } from '../storage/keys.ts'
import { measuredStore } from '../storage/measured-store.ts'

function clock() {
  const world = new SimWorld(7n)
  return world.startProcess({ name: 'a1', machine: world.machine('a1') }).platform.clock
}

void t.test('health endpoints name a failed check, and only its own path gives the reason', async (t) => {
  const world = new ServerWorld(7n)
  await world.start()
  const anonymous = { user: '' }
  const verbose = await world.call('GET', '/readyz?verbose', undefined, anonymous)
  t.match(verbose.text, /^\[\+\]ping ok\n\[\+\]etcd ok\n/)
  t.match(verbose.text, /priority-and-fairness-config-consumer ok\n/)
  t.match(verbose.text, /readyz check passed\n$/)
  const excluded = await world.call('GET', '/readyz?verbose&exclude=etcd&exclude=nope', undefined, anonymous)
  t.match(excluded.text, /\[\+\]etcd excluded: ok\n/)
  t.match(excluded.text, /warn: some health checks cannot be excluded: no matches for "nope"/)
  t.equal((await world.call('GET', '/readyz/etcd')).text, 'ok')
  t.equal((await world.call('GET', '/readyz/etcd', undefined, anonymous)).status, 403)
  t.equal((await world.call('GET', '/livez/nope')).status, 404)
  await world.close()
})

void t.test('store requests are counted by operation and resource', async (t) => {
  const metrics = createNodeMetrics()
  const memory = new MemoryStore()
  const store = measuredStore(memory, clock(), metrics)
  const key = keyBytes('/registry/pods/default/web')
  const value = new Uint8Array()
  const compare = [{ key, operator: '=', target: 'mod', value: 0 }] as const
  await store.txn({ compare, success: [{ type: 'put', key, value }], failure: [] })
  await store.range({ key })
  const failing = measuredStore(
    {
      range: () => Promise.reject(new StoreError('unavailable', 'no')),
      txn: memory.txn.bind(memory),
      watch: memory.watch.bind(memory),
      leaseGrant: memory.leaseGrant.bind(memory),
      leaseRevoke: memory.leaseRevoke.bind(memory),
      compact: memory.compact.bind(memory),
      status: memory.status.bind(memory),
      close: memory.close.bind(memory),
    },
    clock(),
    metrics,
  )
  await t.rejects(failing.range({ key, rangeEnd: key }))
  const text = await metrics.expose()
  t.match(text, 'etcd_requests_total{operation="create",type="pods"} 1')
  t.match(text, 'etcd_requests_total{operation="get",type="pods"} 1')
  t.match(text, 'etcd_request_errors_total{operation="list",type="pods"} 1')
  t.match(text, 'etcd_request_duration_seconds_count{operation="list",type="pods"} 1')
})

void t.test('admission metrics record latency and rejections', async (t) => {
  const metrics = createNodeMetrics()
  const refusing = { name: 'No', validate: () => Promise.reject(new Error('no')) }
  const chain = admissionChain([refusing], pluginTimer({ clock: clock(), metrics }))
  const attributes: Pick<Attributes, 'operation'> = { operation: 'CREATE' }
  await t.rejects(chain.validate(Object.assign(Object.create(null), attributes)))
  t.match(
    await metrics.expose(),
    'apiserver_admission_controller_admission_duration_seconds_count{name="No",operation="CREATE",rejected="true",type="validate"} 1',
  )
})
