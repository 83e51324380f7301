/**
 * Compares the scheduler with kube-scheduler, which schedules random pods on random nodes and logs its
 * scores. With the same configuration, Skedia's dry run must find the same feasible nodes and plugin scores.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { services } from '../../lib/api/core/service.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import type { Node, Pod, PodSpec } from '../../lib/api/types.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { decideAgain, type SchedulingExplanation, readSchedulerConfiguration } from '../../scheduler/index.ts'
import { nodeOfShape, podOfShape } from '../../scheduler/testing/objects.ts'
import { E2eCluster } from '../e2e/cluster.ts'
import { findKubeApiserver } from '../e2e/kube-apiserver.ts'
import { E2eUser } from '../e2e/user.ts'
import { end, startChild } from '../../harness/real/children.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

const binary = findKubeApiserver()?.replace(/kube-apiserver$/, 'kube-scheduler')
const timeout = 900_000
const random = seededRandom(1n)
const hostname = 'kubernetes.io/hostname'
const zone = 'topology.kubernetes.io/zone'
const onSsd = {
  weight: 30,
  preference: { matchExpressions: [{ key: 'disk', operator: 'In', values: ['ssd'] }] },
}
const resources = [
  { name: 'cpu', weight: 3 },
  { name: 'memory', weight: 1 },
]
const shape = [
  { utilization: 10, score: 0 },
  { utilization: 45, score: 10 },
  { utilization: 90, score: 3 },
]
const profiles = [
  { schedulerName: 'default-scheduler' },
  {
    schedulerName: 'pack',
    plugins: {
      multiPoint: { enabled: [{ name: 'TaintToleration' }] },
      score: { enabled: [{ name: 'NodeResourcesFit', weight: 4 }] },
    },
    pluginConfig: [
      { name: 'NodeResourcesFit', args: { scoringStrategy: { type: 'MostAllocated', resources } } },
      { name: 'InterPodAffinity', args: { hardPodAffinityWeight: 40 } },
      {
        name: 'NodeAffinity',
        args: { addedAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [onSsd] } },
      },
    ],
  },
  {
    schedulerName: 'shaped',
    pluginConfig: [
      {
        name: 'NodeResourcesFit',
        args: {
          scoringStrategy: {
            type: 'RequestedToCapacityRatio',
            resources,
            requestedToCapacityRatio: { shape },
          },
        },
      },
      { name: 'InterPodAffinity', args: { ignorePreferredTermsOfExistingPods: true } },
      {
        name: 'PodTopologySpread',
        args: {
          defaultingType: 'List',
          defaultConstraints: [{ maxSkew: 2, topologyKey: zone, whenUnsatisfiable: 'ScheduleAnyway' }],
        },
      },
    ],
  },
]

t.setTimeout(timeout)

/** The fixtures look like stored objects, which cannot be created. */
function unsaved<T extends Node | Pod>(object: T): T {
  return { ...object, metadata: { ...object.metadata, resourceVersion: undefined } }
}

void t.test('every plugin produces the same scores as kube-scheduler', { timeout }, async (t) => {
  if (binary === undefined || !existsSync(binary)) {
    skip(t, 'needs kube-scheduler beside a kube-apiserver')
    return
  }
  const cluster = new E2eCluster('kube-scheduler', 13_480)
  const user = new E2eUser(cluster)
  t.teardown(() => {
    user.close()
    return cluster.purge()
  })
  await cluster.create('--members=1', '--apiservers=1', '--nodes=0', '--runtime=fake', '--timeout=110')
  const { client } = user
  const { dir, kubeconfig, platform } = cluster
  await cluster.waitFor('the default account', 60_000, () =>
    client.resource(serviceAccounts, 'default').get('default'),
  )
  for (const name of ['c1', 'c2', 's1', 's2']) await cluster.mustSkedia('kill', name, '--no-measure')
  for (let index = 0; index < 12; index += 1)
    await client.resource(nodes).create(unsaved(drawNode(`n${index}`)))
  await client.resource(services, 'default').create({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'a' },
    spec: { selector: { app: 'a' }, ports: [{ port: 80 }] },
  })
  const path = `${dir}/profiles.json`
  writeFileSync(
    path,
    JSON.stringify({
      apiVersion: 'kubescheduler.config.k8s.io/v1',
      kind: 'KubeSchedulerConfiguration',
      clientConnection: { kubeconfig },
      leaderElection: { leaderElect: false },
      profiles,
    }),
  )
  const { settings } = await readSchedulerConfiguration(platform.files, path)
  const theirs = startChild({
    path: binary,
    args: [`--config=${path}`, '--secure-port=0', '--vmodule=schedule_one=10'],
    name: 'theirs',
    directory: dir,
  })
  t.teardown(() => end(theirs))

  const resource = client.resource(pods, 'default')
  let compared = 0
  for (let index = 0; index < 100; index += 1) {
    const name = `p${index}`
    await resource.create(unsaved(drawPod(name)))
    const pod = await cluster.waitFor(`a decision about ${name}`, 90_000, async () => {
      const now = await resource.get(name)
      return now.status.conditions !== undefined && now
    })
    const ours = await decideAgain(platform, { client, settings, pod }, AbortSignal.timeout(60_000))
    const logged = loggedScores(readFileSync(`${dir}/theirs.log`, 'utf8'), name)
    const winner = ours?.fitting.find(({ node }) => node === pod.spec.nodeName)
    t.same(ours && scoresOf(ours), logged, `${name} by ${pod.spec.schedulerName}`)
    t.same(
      [winner?.node, winner?.total],
      [pod.spec.nodeName, ours?.fitting[0]?.total],
      "kube-scheduler chose one of Skedia's top-scoring nodes",
    )
    if (!pod.spec.nodeName) await resource.delete(name)
    compared += logged.length
  }
  t.ok(compared > 1000, `${compared} scores were compared`)
})

/** Weighted scores as `node plugin score`. Zeros are omitted, because a plugin may skip scoring instead. */
function scoresOf({ plugins, fitting }: SchedulingExplanation): readonly string[] {
  return withoutZeros(
    fitting.flatMap(({ node, scores }) =>
      plugins.map(({ name, weight }, index) => `${node} ${name} ${(scores[index] ?? 0) * weight}`),
    ),
  )
}

function loggedScores(log: string, pod: string): readonly string[] {
  const lines = log.matchAll(
    new RegExp(`pod="default/${pod}" plugin="(\\w+)" node="(\\w+)" score=(\\d+)`, 'g'),
  )
  return withoutZeros(Array.from(lines, ([, plugin, node, score]) => `${node} ${plugin} ${score}`))
}

function withoutZeros(lines: readonly string[]): readonly string[] {
  return lines.filter((line) => !line.endsWith(' 0')).sort()
}

function oneOf<T>(...choices: readonly [T, ...T[]]): T {
  return choices[random.int(choices.length)] ?? choices[0]
}

function drawNode(name: string): Node {
  return nodeOfShape({
    name,
    cpu: oneOf('2', '3500m', '8'),
    memory: oneOf('3Gi', '7G', '16Gi'),
    labels: { disk: oneOf('ssd', 'hdd'), ...(name === 'n0' ? {} : { [zone]: oneOf('x', 'y', 'z') }) },
    taints: oneOf([], [], [{ key: 'old', effect: 'PreferNoSchedule' }]),
    images: oneOf([], [{ names: ['i:latest'], sizeBytes: 700e6 }]),
  })
}

function drawPod(name: string): Pod {
  const term = {
    topologyKey: oneOf(hostname, zone),
    labelSelector: { matchLabels: { app: oneOf('a', 'b', 'c') } },
  }
  const preferred = {
    preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1 + random.int(100), podAffinityTerm: term }],
  }
  const terms = oneOf<object>(preferred, preferred, {
    requiredDuringSchedulingIgnoredDuringExecution: [term],
  })
  const options = oneOf<Partial<PodSpec>>(
    {},
    { affinity: { podAffinity: terms } },
    { affinity: { podAntiAffinity: terms } },
    { affinity: { nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [onSsd] } } },
    {
      topologySpreadConstraints: [
        { ...term, maxSkew: oneOf(1, 2), whenUnsatisfiable: oneOf('DoNotSchedule', 'ScheduleAnyway') },
      ],
    },
  )
  return podOfShape({
    name,
    labels: { app: oneOf('a', 'b', 'c') },
    ...oneOf<object>({}, { cpu: '250m' }, { cpu: '100m', memory: '900Mi' }, { cpu: '700m', memory: '300M' }),
    spec: {
      ...options,
      schedulerName: oneOf('default-scheduler', 'pack', 'shaped'),
      nodeSelector: oneOf<Record<string, string>>({}, {}, {}, { disk: 'ssd' }),
      tolerations: [{ key: 'node.kubernetes.io/not-ready', operator: 'Exists' }],
    },
  })
}
