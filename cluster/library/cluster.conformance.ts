/** The contract test that every isolation must pass. */
import type { Test } from 'tap'
import { clientFaultConformance } from './clients/clients.conformance.ts'
import { type Cluster, type ClusterOptions, resources, startCluster } from '../../cli/exports/index.ts'

export const configMap = (name: string) =>
  ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } }) as const

export async function clusterConformance(t: Test, options: ClusterOptions): Promise<void> {
  const cluster = await startCluster({ ...options, nodes: 2, manifests: ['examples/manifests'] })
  t.teardown(() => cluster.close())
  const { client, faults } = cluster
  const maps = client.resource(resources.configMaps, 'default')
  /** A write during a leader change may fail with an unknown outcome. */
  const write = (name: string) => cluster.waitFor(name, () => cluster.apply(configMap(name)).then(() => true))

  t.match(await client.read('/apis/example.com/v1/namespaces/default/boats/ida'), { spec: { length: 7 } })
  await t.rejects(cluster.apply({ ...configMap('x'), dta: {} }), /cannot apply ConfigMap x: .*dta/)
  await t.rejects(cluster.apply({ ...configMap('x'), apiVersion: 'a.b/v1' }), /a.b\/v1 has no kind ConfigMap/)
  await t.rejects(cluster.apply({ ...configMap('x'), kind: 'CONFIGMAP' }), /did you mean ConfigMap/)

  const pods = client.resource(resources.pods, 'default')
  const claims = client.resource(resources.persistentVolumeClaims, 'default')
  await claims.create({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
  })
  const spec = {
    containers: [{ name: 'web', image: 'skedia.local/web:1' }],
    volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
  }
  await pods.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec })
  await cluster.waitFor('the pod to run', async () => (await pods.get('web')).status?.phase === 'Running')
  t.equal((await claims.get('data')).status?.phase, 'Bound', 'a claim of the default class is provisioned')

  for (const nodeName of ['n1', 'n2']) {
    const metadata = { name: nodeName, annotations: { 'simulation.skedia.dev/log': 'scripted' } }
    await cluster.apply({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec: { nodeName, containers: spec.containers },
    })
    await cluster.waitFor(
      'the pod to run',
      async () => (await pods.get(nodeName)).status?.phase === 'Running',
    )
  }
  t.equal(new Set((await pods.list()).items.map(({ status }) => status?.podIP)).size, 3, 'pod IPs are unique')
  const log = await client.raw({ method: 'GET', path: '/api/v1/namespaces/default/pods/n2/log?tailLines=1' })
  t.equal(new TextDecoder().decode(await log.body.read()), 'scripted\n')
  log.body.cancel()

  await clientFaultConformance(t, cluster)

  const watch = await maps.watch({ fieldSelector: 'metadata.name=after' })
  await maps.create(configMap('before'))
  const killed = await faults.kill('leader')
  t.not(await cluster.leader(), killed)
  await write('after')
  t.match(await watch.read(), { type: 'ADDED', object: configMap('after') })
  watch.cancel()
  await t.rejects(
    cluster.waitFor('Godot', () => new Promise(() => {}), { timeoutMs: 50 }),
    new RegExp(`timed out after 50 ms waiting for Godot[^]*${killed}: down`),
  )

  await faults.heal()
  await cluster.waitFor('two followers', async () => {
    return (await cluster.status()).filter(({ state }) => state === 'follower').length === 2
  })
  const isolated = await cluster.leader()
  await faults.partition([[isolated], 'rest'])
  t.not(await cluster.leader({ not: isolated }), isolated)
  await faults.heal()
  const paused = await faults.pause('leader')
  t.not(await cluster.leader(), paused, 'the reconnected member completes the quorum')
  await faults.resume(paused)
  await write('healed')
  t.match(await maps.get('before'), configMap('before'))

  await processFaultConformance(t, cluster)
  await t.rejects(faults.start('leader'), /the name that kill or pause returned/)
  await t.rejects(faults.kill('m9'), /cannot kill m9: expected "leader" or one of m1, m2, m3, /)
  await t.rejects(faults.partition([['m1', 'm2', 'm3'], 'rest']), /two or more groups/)
  await cluster.close()
  await t.rejects(cluster.status(), /closed/)
  await t.rejects(maps.list(), /closed/)
}

/** Needs the pod `n2` on the node of that name. */
async function processFaultConformance(t: Test, cluster: Cluster): Promise<void> {
  const { client, faults } = cluster
  const former = [await faults.cut('scheduler'), await faults.kill('controller-manager')]
  t.match(former, [/^s/, /^c/])
  await cluster.waitFor(
    'both standbys to lead',
    async () =>
      (await cluster.status()).filter(({ name, isLeading }) => isLeading && !former.includes(name)).length ===
      2,
  )
  await t.rejects(faults.powerOff('a1'), /cannot power off a1/)
  const runOf = async () => {
    const [status] =
      (await client.resource(resources.pods, 'default').get('n2')).status?.containerStatuses ?? []
    return status?.state?.running && `${status.containerID} ${status.state.running.startedAt}`
  }
  const first = await runOf()
  const pods = client.resource(resources.pods, 'default')
  // A new pod has no back-off, so only the fault can keep it down.
  await pods.create({ metadata: { name: 'held' }, spec: { containers: [{ name: 'a', image: 'a' }] } })
  await cluster.waitFor('the pod', async () => (await pods.get('held')).status?.phase === 'Running')
  t.equal(await faults.kill('pod/n2'), 'pod/default/n2')
  await cluster.waitFor('the container to restart', async () => ((await runOf()) ?? first) !== first)
  const [held] = await faults.run([{ kind: 'kill', target: 'pod/held', atMs: 0, durationMs: 500 }])
  t.same(held?.witness, { isSeen: true, text: 'it stayed down' })
  await t.rejects(faults.cut('pod/n2'), /pods are simulated/)
  const before = await runOf()
  await faults.powerOff('n2')
  await faults.heal()
  await cluster.waitFor('the container to start again', async () => ((await runOf()) ?? before) !== before)
}
