import t from 'tap'
import { events } from '../../lib/api/core/event.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { serviceUnavailable, statusToError } from '../../lib/api/meta/status.ts'
import { networkPolicies } from '../../lib/api/networking/network-policy.ts'
import { selectingPolicies } from '../../lib/api/networking/selecting-policies.ts'
import { listenForKubelet } from '../../addons/proxy/policy-port.ts'
import { podWithSpec } from '../testing/pod-fixtures.ts'
import { SimulatedNode } from '../testing/simulated-node.ts'

const address = { host: 'n1', port: 10_271 }
const labels = { app: 'jailed' }

/** A policy selects the pod `jailed`, and not the pod `free`. No proxy runs. */
async function setup(hasFlag = true, beforePolicy: (node: SimulatedNode) => void = () => {}) {
  const node = new SimulatedNode()
  await node.start(hasFlag ? { networkPolicyAddress: address } : {})
  beforePolicy(node)
  node.api.set(networkPolicies, {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'deny', namespace: 'default' },
    spec: { podSelector: { matchLabels: labels }, policyTypes: ['Egress'] },
  })
  const jailed = podWithSpec({}, 'jailed')
  node.api.set(pods, { ...jailed, metadata: { ...jailed.metadata, labels } })
  await node.create('free')
  const runningAfter = async (delayMs: number) => {
    await node.run(delayMs)
    return (await node.running()).map((container) => container.replace(/\/.*/, '')).sort()
  }
  return { node, runningAfter }
}

void t.test(
  'a selected pod waits until the proxy enforces the same policies, and others do not',
  async (t) => {
    const { node, runningAfter } = await setup()
    t.same(await runningAfter(1_000), ['free'])
    t.same(await runningAfter(300_000), ['free'])
    t.match(
      node.api.all(events).filter(({ type }) => type === 'Warning'),
      [{ reason: 'NetworkNotReady' }],
    )
    t.ok((await node.pod('jailed'))?.status?.podIP, 'the proxy can learn its address')
    let enforced = ''
    await listenForKubelet(node.store.platform.network, address, {
      enforcedFor: () => enforced,
      areCurrent: async () => true,
    })
    t.same(await runningAfter(5_000), ['free'], 'the proxy has not seen the policy')
    enforced = selectingPolicies(node.api.all(networkPolicies), { namespace: 'default', labels })
    t.same(await runningAfter(2_000), ['free', 'jailed'])
  },
)

void t.test('a pod that is deleted while it waits never starts', async (t) => {
  const { node, runningAfter } = await setup()
  await node.run(10_000)
  node.api.remove(pods, 'default', 'jailed')
  t.same(await runningAfter(5_000), ['free'])
  t.same(
    (await node.host.network.list()).map(({ podName }) => podName),
    ['free'],
  )
})

void t.test('no pod waits where another program enforces the policies', async (t) => {
  t.same(await (await setup(false)).runningAfter(1_000), ['free', 'jailed'])
  const { node, runningAfter } = await setup()
  await listenForKubelet(node.store.platform.network, address, undefined)
  t.same(await runningAfter(1_000), ['free', 'jailed'])
})

void t.test('a pod does not overtake an older policy whose watch is silently behind', async (t) => {
  const { runningAfter } = await setup(true, ({ api }) => api.silenceWatches(networkPolicies))
  t.same(await runningAfter(2_500), ['free'])
  t.same(await runningAfter(60_000), ['free'])
})

const failingWith =
  (error: Error) =>
  ({ api }: SimulatedNode) => {
    api.silenceWatches(networkPolicies)
    api.readErrors.set('networkpolicies', error)
  }

void t.test('no new pod starts while the policies cannot be read, and the node says so', async (t) => {
  const { node, runningAfter } = await setup(true, failingWith(serviceUnavailable('no quorum')))
  t.same(await runningAfter(60_000), [])
  t.match(node.kubelet?.problems().at(-1), {
    code: 'pod-setup-failed',
    message: /NetworkPolicies: no quorum/,
  })
  node.api.readErrors.clear()
  t.same(await runningAfter(2_000), ['free'])
})

void t.test('a kubelet that may not read policies waits until those of the proxy are current', async (t) => {
  const forbidden = statusToError({ ...serviceUnavailable('').status, code: 403, reason: 'Forbidden' })
  const { node, runningAfter } = await setup(true, failingWith(forbidden))
  let isCurrent = false
  const proxy = { enforcedFor: () => '', areCurrent: async () => isCurrent }
  await listenForKubelet(node.store.platform.network, address, proxy)
  t.same(await runningAfter(10_000), [])
  isCurrent = true
  t.same(await runningAfter(2_000), ['free', 'jailed'])
})

void t.test('a container that restarts and a new static pod need no API', async (t) => {
  // Load the manifest parser now. The kubelet imports it on demand, and virtual time does not wait for an
  // import.
  await import('../static/manifest.ts')
  const node = new SimulatedNode()
  await node.start({ networkPolicyAddress: address, podManifestPath: '/static.json' })
  await node.create('free')
  await node.run(1_000)
  node.api.isDown = true
  for (const { id } of await node.host.runtime.list()) await node.host.runtime.kill(id, 'SIGKILL')
  node.files.write('/static.json', JSON.stringify(podWithSpec({}, 'static')), { mode: 0o644 })
  await node.run(15_000)
  t.match((await node.running()).toSorted(), [/^free\/.*\/1$/, /^static-n1/])
})
