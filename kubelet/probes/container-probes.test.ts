import t from 'tap'
import { defaultFeatures } from '../../lib/api/features.ts'
import type { Container } from '../../lib/api/types.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { createFakeNodeHost } from '../runtime/fake/fake-node-host.ts'
import { testContainer } from '../testing/pod-fixtures.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { ContainerProbes } from './container-probes.ts'
import { resolvePort } from './probe-target.ts'

/** A container that responds to HTTP probes with the current `state.status`. */
function probed(more: Partial<Container>, wasReady = false) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'n1', machine: world.machine('n1') })
  const fake = createFakeNodeHost(platform, { podCidr: '10.244.0.0/24' })
  const state = { status: 200, attempts: 0, changes: 0 }
  const get = async () => {
    state.attempts += 1
    return { status: state.status, body: '' }
  }
  const host = {
    ...fake,
    network: Object.assign(Object.create(fake.network) as typeof fake.network, { get }),
  } // unsafe: the fake's network with another `get`
  const tasks = new TaskGroup(() => {})
  const context = { platform, host, features: defaultFeatures } as unknown as WorkerContext // unsafe: probes use nothing else of it
  const probes = new ContainerProbes({
    context,
    container: testContainer('c', more),
    containerId: 'c',
    podIP: '10.244.0.2',
    startedAtMs: platform.clock.wallMs(),
    wasReady,
    wasStarted: false,
    onChange: () => {
      state.changes += 1
    },
    onResult: () => {},
    signal: tasks.signal,
  })
  return { world, probes, state }
}

const httpGet = { port: 80, path: '/' }

t.test('a container without probes is started and ready at once', async (t) => {
  t.same(probed({}).probes.probeState(), { isStarted: true, isReady: true })
})

t.test('a container becomes ready after one success and unready after three failures', async (t) => {
  const { world, probes, state } = probed({ readinessProbe: { httpGet, periodSeconds: 1 } })
  t.equal(probes.probeState().isReady, false)
  await world.run(100)
  t.equal(probes.probeState().isReady, true)
  state.status = 500
  await world.run(2000)
  t.equal(probes.probeState().isReady, true, 'two failures are not enough')
  await world.run(1000)
  t.equal(probes.probeState().isReady, false)
  state.status = 204
  await world.run(1000)
  t.equal(probes.probeState().isReady, true)
  t.equal(state.changes, 3)
})

t.test('a liveness failure is reported once, with the grace period of the probe', async (t) => {
  const { world, probes, state } = probed({
    livenessProbe: { httpGet, periodSeconds: 1, failureThreshold: 2, terminationGracePeriodSeconds: 7 },
  })
  state.status = 503
  await world.run(500)
  t.equal(probes.probeState().failure, undefined)
  await world.run(1000)
  t.match(probes.probeState().failure, { probe: 'liveness', graceSeconds: 7, message: /503/ })
  const { attempts } = state
  await world.run(10_000)
  t.equal(state.attempts, attempts, 'probing stops')
})

t.test('the other probes wait for the startup probe', async (t) => {
  const { world, probes, state } = probed({
    startupProbe: { httpGet, periodSeconds: 1, failureThreshold: 30 },
    livenessProbe: { httpGet, periodSeconds: 1, failureThreshold: 1 },
  })
  state.status = 500
  await world.run(5000)
  t.same(probes.probeState(), { isStarted: false, isReady: false }, 'it is neither started nor killed')
  state.status = 200
  await world.run(1100)
  t.same(probes.probeState(), { isStarted: true, isReady: true })
})

t.test('initialDelaySeconds is honored', async (t) => {
  const { world, state } = probed({ readinessProbe: { httpGet, initialDelaySeconds: 5 } })
  await world.run(4900)
  t.equal(state.attempts, 0)
  await world.run(200)
  t.equal(state.attempts, 1)
})

t.test('an adopted container stays ready until its probe fails', async (t) => {
  t.equal(
    probed({ readinessProbe: { httpGet, initialDelaySeconds: 5 } }, true).probes.probeState().isReady,
    true,
  )
})

t.test("ports are numbers or names of the container's ports", async (t) => {
  const container = testContainer('c', { ports: [{ name: 'http', containerPort: 8080 }] })
  t.equal(resolvePort('http', container), 8080)
  t.equal(resolvePort('81', container), 81)
  t.throws(() => resolvePort('https', container), /couldn't find port "https"/)
})
