/** Holds the model store to the contract of the real one. */
import * as fc from 'fast-check'
import t from 'tap'
import { storageConformance } from '../../../../apiserver/storage/storage.conformance.ts'
import { draw } from '../../../../lib/faults/run-arbitrary.ts'
import { deepClone } from '../../../../lib/api/meta/json.ts'
import { type KeyValue, prefixEnd, type StoreClient, StoreError } from '../../../../store/client/index.ts'
import { ModelStore } from '../../../../store/model/model-store.ts'
import { ClusterFixture } from '../../../../store/cluster.fixture.ts'
import { noRequestFaults, RequestFaults } from '../../faults/request-faults.ts'
import { ModelLink } from '../../run/model-link.ts'
import { Simulation } from '../../run/simulation.ts'
import { modelStoreClient } from './model-store-client.ts'

const bytes = (text: string) => new TextEncoder().encode(text)

function openModel() {
  const simulation = new Simulation(1n)
  const { world } = simulation
  const process = world.startProcess({ name: 'a1', machine: world.machine('a1') })
  const timing = { startMs: 0, endMs: 0, usualLagMs: 0, recoveryMs: 0, injections: () => [] }
  const link = new ModelLink(
    simulation,
    new RequestFaults(simulation, { ...timing, rates: noRequestFaults }),
    process,
    'm1',
  )
  const client = modelStoreClient(new ModelStore(), link, { gate: { isClosed: false }, hasProgress: true })
  return { client, clock: process.platform.clock, settle: world.settle.bind(world) }
}

storageConformance('the model store', async () => ({
  ...openModel(),
  prefix: '/registry/things/',
  close: async () => {},
}))

const key = fc.constantFrom('/a', '/a/1', '/a/2', '/b')
/** Counts back from the store's revision. */
const age = fc.integer({ min: -1, max: 6 })
const steps = fc.array(
  fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({
        type: fc.constantFrom('put', 'put', 'delete'),
        key,
        age,
        target: fc.constantFrom('mod', 'create', 'version'),
        operator: fc.constantFrom('=', '!=', '<', '>'),
      }),
    },
    fc.record({ type: fc.constant('range'), key, age, limit: fc.nat(2) }),
    fc.record({ type: fc.constant('watch'), key, age }),
    fc.record({ type: fc.constant('compact'), key, age }),
  ),
  { minLength: 300, maxLength: 300 },
)

/** What the apiserver can observe of the responses. */
async function transcriptOf(
  client: StoreClient,
  script: typeof steps extends fc.Arbitrary<infer T> ? T : never,
): Promise<unknown[]> {
  const show = ({ key: name, value, lease: _lease, ...numbers }: KeyValue) => ({
    ...numbers,
    text: `${Buffer.from(name)}=${Buffer.from(value)}`,
  })
  const transcript: unknown[] = []
  for (const [index, step] of script.entries()) {
    const { revision: current } = await client.range({ key: bytes('/') })
    const revision = Math.max(1, current - step.age)
    const range = { key: bytes(step.key), rangeEnd: prefixEnd(bytes(step.key)) }
    const perform = async (): Promise<unknown> => {
      if (step.type === 'compact') return client.compact(revision)
      if (step.type === 'range') {
        const response = await client.range({ ...range, revision, limit: step.limit })
        return { ...response, kvs: response.kvs.map(show) }
      }
      if (step.type === 'watch') {
        const watch = client.watch({ ...range, startRevision: Math.min(revision, current) })
        const { revision: end } = await client.txn({
          compare: [],
          success: [{ type: 'put', key: range.key, value: bytes('end') }],
          failure: [],
        })
        const events = []
        for (let batch; (batch?.revision ?? 0) < end;)
          events.push(...((batch = await watch.read())?.events ?? []))
        watch.cancel()
        return events.map(({ type, kv }) => (type === 'put' ? show(kv) : kv.modRevision))
      }
      const { target, operator } = step
      const {
        succeeded,
        revision: after,
        results,
      } = await client.txn({
        compare: [
          { key: range.key, target, operator, value: target === 'version' ? Math.abs(step.age) : revision },
        ],
        success: [
          step.type === 'put'
            ? { type: 'put', key: range.key, value: bytes(`${index}`) }
            : { type: 'delete', key: range.key },
        ],
        failure: [{ type: 'range', key: range.key }],
      })
      return {
        succeeded,
        after,
        found: results.filter((result) => result.type === 'range').flatMap((result) => result.kvs.map(show)),
      }
    }
    const outcome = await perform().catch((error: unknown) =>
      error instanceof StoreError ? error.code : Promise.reject(error),
    )
    transcript.push(deepClone({ step, outcome }))
  }
  return transcript
}

t.test('the model and the real store respond alike to generated requests', async (t) => {
  const [script = []] = draw(steps, 1)
  // A follower could serve a watch before it has applied a compaction.
  const cluster = new ClusterFixture({ seed: 1n, members: 1 })
  await cluster.start()
  const model = openModel()
  const real = await cluster.settle(transcriptOf(cluster.client(), script))
  t.same(await model.settle(transcriptOf(model.client, script)), real)
  for (const outcome of [
    '"compacted"',
    '"future-revision"',
    '"succeeded":true',
    '"succeeded":false',
    '"more":true',
  ])
    t.match(JSON.stringify(real), outcome)
})
