import t from 'tap'
import { deployments } from '../lib/api/apps/deployment.ts'
import { replicaSets } from '../lib/api/apps/replica-set.ts'
import { jobs } from '../lib/api/batch/job.ts'
import { endpoints } from '../lib/api/core/endpoints.ts'
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { services } from '../lib/api/core/service.ts'
import { conflict, serviceUnavailable } from '../lib/api/meta/status.ts'
import type { Deployment, Job, Unsaved } from '../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../lib/api/testing/persisted-meta.ts'
import type { DeploymentSpec } from '../lib/api/types.ts'
import { seededRandom } from '../lib/platform/random.ts'
import { controllers } from './catalog.ts'
import { chooseControllers } from './manager.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { deploymentOf } from './testing/objects.ts'

// A wall-clock limit for the whole file, allowing for a busy machine.
t.setTimeout(240_000)

const web = { namespace: 'default', name: 'web' }

function changeSpec(world: ClusterWorld, change: Partial<DeploymentSpec>): void {
  world.api.change(deployments, web.namespace, web.name, (deployment) => {
    const generation = (deployment.metadata.generation ?? 1) + 1
    return withSpec({ ...deployment, metadata: { ...deployment.metadata, generation } }, change)
  })
}

function withSpec(deployment: Unsaved<Deployment>, change: Partial<DeploymentSpec>): Deployment {
  return persisted<Unsaved<Deployment>>({
    ...deployment,
    spec: { selector: {}, template: {}, ...deployment.spec, ...change },
  })
}

const imageTemplate = (image: string) => ({
  metadata: { labels: { app: 'web' } },
  spec: { containers: [{ name: 'web', image }] },
})

function isRolledOut(world: ClusterWorld, replicas: number, image: string): boolean {
  const deployment = world.api.get(deployments, web.namespace, web.name)
  const { status, metadata } = deployment ?? {}
  const running = world.activePods().filter(({ spec }) => spec.containers[0]?.image === image)
  return (
    running.length === replicas &&
    world.activePods().length === replicas &&
    (status?.updatedReplicas ?? 0) === replicas &&
    (status?.availableReplicas ?? 0) === replicas &&
    status?.observedGeneration === metadata?.generation
  )
}

t.test('a lost response causes no duplicate pod or ReplicaSet', async (t) => {
  const world = await ClusterWorld.start(2n)
  let lost = 0
  world.api.intercept = ({ method, target }) => {
    if (method !== 'POST' || lost >= 4 || !['pods', 'replicasets'].includes(target.kind.resource))
      return undefined
    lost += 1
    return { type: 'lose-response' }
  }
  let most = 0
  world.createDeployment(deploymentOf('web'))
  await world.until(
    () => {
      most = Math.max(most, world.activePods().length)
      return isRolledOut(world, 3, 'web:1')
    },
    'the rollout',
    120_000,
  )
  await world.run(30_000)
  t.equal(lost, 4)
  t.ok(most <= 3, `${most} pods at once`)
  t.equal(world.replicaSetCount(), 1)
})

for (const seed of [31n, 32n, 33n, 34n]) {
  t.test(`a rollout converges through conflicts, errors and changes of leader, seed ${seed}`, async (t) => {
    const world = await ClusterWorld.start(seed, { managers: 2 })
    const random = seededRandom(seed)
    let isFaulty = true
    world.api.intercept = ({ method, target }) => {
      if (!isFaulty || target.kind.resource === 'leases') return undefined
      const draw = random.int(20)
      if (draw === 0) return { type: 'refuse', error: serviceUnavailable('not now') }
      if (draw === 1 && method === 'PUT')
        return { type: 'refuse', error: conflict(target.kind, target.name ?? '') }
      return undefined
    }
    world.createDeployment(deploymentOf('web'))
    for (let round = 1; round <= 6; round += 1) {
      await world.run(random.int(6000))
      changeSpec(world, { replicas: random.int(7), template: imageTemplate(`web:${random.int(3)}`) })
      const leader = world.managers.find(({ manager }) => manager.isLeading())
      if (leader && random.int(2) === 0) {
        world.killManager(leader)
        await world.startManager(`c${round + 10}`)
      }
    }
    isFaulty = false
    const { replicas = 0, template } = world.api.get(deployments, web.namespace, web.name)?.spec ?? {}
    const image = template?.spec.containers[0]?.image ?? ''
    await world.until(() => isRolledOut(world, replicas, image), 'the last state', 120_000)
    const owned = world.api.all(replicaSets).filter(({ spec }) => spec.replicas > 0)
    t.ok(owned.length <= 1)
    t.same(world.violations, [])
  })
}

function jobOf(name: string, spec: Partial<Job['spec']>): Job {
  return persisted<Unsaved<Job>>({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: persistedMeta({ name, namespace: 'default', uid: `uid-${name}` }),
    spec: {
      completions: 1,
      parallelism: 1,
      backoffLimit: 6,
      selector: { matchLabels: { 'batch.kubernetes.io/controller-uid': `uid-${name}` } },
      template: { spec: { restartPolicy: 'Never', containers: [{ name: 'c', image: 'x' }] } },
      ...spec,
    },
  })
}

const isDone = (world: ClusterWorld, name: string, type: string) =>
  world.api.get(jobs, 'default', name)?.status.conditions?.some((each) => each.type === type) ?? false

t.test('every pod of a job is counted exactly once though the leader dies in between', async (t) => {
  const world = await ClusterWorld.start(3n, { managers: 2 })
  world.outcomeOf = () => 'Succeeded'
  const random = seededRandom(3n)
  let isFaulty = true
  world.api.intercept = ({ target }) =>
    isFaulty && target.kind.resource !== 'leases' && random.int(6) === 0
      ? { type: 'refuse', error: serviceUnavailable('not now') }
      : undefined
  world.createJob(jobOf('count', { completions: 20, parallelism: 4 }))
  for (let round = 0; round < 4; round += 1) {
    await world.run(700)
    const leader = world.managers.find(({ manager }) => manager.isLeading())
    if (!leader) continue
    world.killManager(leader)
    await world.startManager(`c${round + 10}`)
  }
  isFaulty = false
  await world.until(() => isDone(world, 'count', 'Complete'), 'the job', 180_000)
  const status = world.api.get(jobs, 'default', 'count')?.status
  t.equal(status?.succeeded, 20)
  t.equal(status?.failed ?? 0, 0)
  const all = world.api.all(pods)
  t.equal(all.length, 20)
  t.ok(all.every(({ metadata }) => (metadata.finalizers ?? []).length === 0))
})

t.test('an Indexed Job runs each index once, and a failing Job stops at its backoff limit', async (t) => {
  const world = await ClusterWorld.start(4n)
  world.outcomeOf = ({ metadata }) => (metadata.name.startsWith('bad') ? 'Failed' : 'Succeeded')
  world.createJob(jobOf('indexed', { completions: 5, parallelism: 3, completionMode: 'Indexed' }))
  world.createJob(jobOf('bad', { backoffLimit: 2 }))
  await world.until(() => isDone(world, 'indexed', 'Complete'), 'the indexed job')
  t.equal(world.api.get(jobs, 'default', 'indexed')?.status.completedIndexes, '0-4')
  await world.until(() => isDone(world, 'bad', 'Failed'), 'the failed job', 180_000)
  t.match(world.api.get(jobs, 'default', 'bad')?.status, { failed: 3 })
  t.equal(world.api.all(pods).filter(({ metadata }) => metadata.name.startsWith('bad')).length, 3)
})

t.test('an unresponsive node is tainted and its pods are replaced elsewhere', async (t) => {
  const world = await ClusterWorld.start(5n, { nodes: 3 })
  world.createDeployment(deploymentOf('web', { replicas: 6 }))
  await world.until(() => isRolledOut(world, 6, 'web:1'), 'the rollout')
  world.deadNodes.add('n1')
  const isUnreachable = () =>
    world.api
      .get(nodes, undefined, 'n1')
      ?.spec.taints?.some(({ key, effect }) => key.endsWith('/unreachable') && effect === 'NoExecute') ??
    false
  await world.until(isUnreachable, 'the taint', 90_000)
  await world.until(
    () => world.activePods().filter(({ spec }) => spec.nodeName !== 'n1').length === 6,
    'replacements, after the default toleration of five minutes',
    360_000,
  )
  world.deadNodes.delete('n1')
  await world.until(() => isRolledOut(world, 6, 'web:1'), 'the old pods to be gone')
  await world.until(() => !isUnreachable(), 'the taint to be off again')
  t.pass('the node is back')
})

t.test('user-created Endpoints are kept, and managed ones are deleted with their Service', async (t) => {
  const world = await ClusterWorld.start(14n, { controllers: ['endpoints-controller'] })
  const { api } = world
  const written = (name: string) => ({
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: { name, namespace: 'default' },
  })
  api.set(endpoints, written('lonely'))
  const spec = { selector: { app: 'web' }, ports: [{ port: 80 }] }
  api.set(services, { ...written('web'), kind: 'Service', spec })
  await world.until(() => api.get(endpoints, 'default', 'web') !== undefined, 'endpoints of the Service')
  api.change(endpoints, 'default', 'lonely', ({ metadata, ...rest }) => ({
    ...rest,
    metadata: { ...metadata, labels: { a: 'b' } },
  }))
  api.remove(services, 'default', 'web')
  await world.until(() => api.get(endpoints, 'default', 'web') === undefined, 'them to go')
  await world.run(5000)
  t.ok(api.get(endpoints, 'default', 'lonely'))
})

t.test('controllers are selected by name, and an unknown name is rejected with the valid ones', (t) => {
  t.equal(chooseControllers(controllers, undefined).length, controllers.length)
  t.same(
    chooseControllers(controllers, ['job-controller']).map(({ name }) => name),
    ['job-controller'],
  )
  t.equal(chooseControllers(controllers, ['*', '-job-controller']).length, controllers.length - 1)
  t.throws(
    () => chooseControllers(controllers, ['nope']),
    /unknown controller "nope"; known are: .*job-controller/,
  )
  const names = controllers.map(({ name }) => name)
  t.same(names, [...new Set(names)].sort(), 'the catalog is sorted')
  t.end()
})

t.test('no pod is evicted after the manager was partitioned for a minute', async (t) => {
  const world = await ClusterWorld.start(8n)
  world.createDeployment(deploymentOf('web'))
  await world.until(() => isRolledOut(world, 3, 'web:1'), 'the rollout')
  const uids = () => new Set(world.activePods().map(({ metadata }) => metadata.uid))
  const before = uids()
  for (const server of ['a1', 'a2']) {
    world.network.links.cut('c1', server)
    world.network.links.cut(server, 'c1')
  }
  await world.run(70_000)
  t.notOk(world.managers[0]?.manager.isLeading(), 'it has stopped meanwhile')
  world.network.links.healAll()
  await world.until(() => world.managers[0]?.manager.status().running === true, 'the manager to run again')
  await world.run(120_000)
  t.same(uids(), before)
  const taints = world.api.all(nodes).flatMap(({ spec }) => spec.taints ?? [])
  t.same(
    taints.filter(({ effect }) => effect === 'NoExecute'),
    [],
  )
})

t.test('a ReplicaSet name collision leads to a new hash', async (t) => {
  const world = await ClusterWorld.start(9n)
  world.createDeployment(deploymentOf('web'))
  await world.until(() => isRolledOut(world, 3, 'web:1'), 'the rollout')
  const [first] = world.api.all(replicaSets)
  const name = first?.metadata.name ?? ''
  world.api.remove(deployments, web.namespace, web.name)
  await world.until(() => world.replicaSetCount() === 0, 'the collection')
  const foreign = { labels: { app: 'foreign' } }
  world.api.set(replicaSets, {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: { name, namespace: 'default', ...foreign },
    spec: {
      replicas: 0,
      selector: { matchLabels: foreign.labels },
      template: { metadata: foreign, spec: { containers: [] } },
    },
  })
  world.createDeployment(deploymentOf('web'))
  await world.until(() => isRolledOut(world, 3, 'web:1'), 'the rollout despite the foreign ReplicaSet')
  t.equal(world.api.get(deployments, web.namespace, web.name)?.status.collisionCount, 1)
  t.equal(world.api.get(replicaSets, 'default', name)?.spec.replicas, 0)
})
