/** The four kinds of progress that a user expects of a cluster, each measured over one long-lived client. */
import { deployments } from '../../../api/apps/deployment.ts'
import { configMaps } from '../../../api/core/config-map.ts'
import { pods } from '../../../api/core/pod.ts'
import { isAlreadyExists, isNotFound } from '../../../api/meta/status.ts'
import { type ApiClient, createInformers } from '../../../client/index.ts'
import { TaskGroup } from '../../../platform/tasks.ts'
import type { Simulation } from '../simulation.ts'

/** Performs one round of work, and resolves when its result is visible. It retries until then. */
export type Probe = (round: number) => Promise<void>

const namespace = 'default'
const pollMs = 20
const containers = [{ name: 'web', image: 'skedia.local/web:1' }]

/** Creates the objects that the probes change. */
export async function createProbes(
  simulation: Simulation,
  client: ApiClient,
): Promise<ReadonlyMap<string, Probe>> {
  const tasks = new TaskGroup((error) => simulation.violate('client', error.message))
  const informers = createInformers(simulation.outside, client, tasks)
  const until = async (isDone: () => unknown): Promise<void> => {
    while (!(await isDone())) await simulation.sleep(pollMs)
  }
  const send = (request: () => Promise<unknown>, isRepeat = isAlreadyExists): Promise<void> =>
    until(() => request().then(() => true, isRepeat))
  const maps = client.resource(configMaps, namespace)
  const scaled = client.resource(deployments, namespace)
  const bound = client.resource(pods, namespace)
  // A request that was given up can arrive much later, and must not undo a newer round.
  const mark = (name: string, round: number): Promise<void> =>
    send(() => maps.patch(name, { data: { [round]: 'done' } }, { type: 'merge' }))
  for (const name of ['written', 'watched'])
    await send(() => maps.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } }))
  const labels = { app: 'web' }
  const template = { metadata: { labels }, spec: { containers, schedulerName: 'none' } }
  const spec = { replicas: 0, selector: { matchLabels: labels }, template }
  await send(() =>
    scaled.create({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'web' }, spec }),
  )
  informers.start()
  const watch: Probe = async (round) => {
    await mark('watched', round)
    await until(() => informers.for(configMaps).get(namespace, 'watched')?.data?.[round])
  }
  const scale: Probe = async (round) => {
    const replicas = 1 + (round % 2)
    await send(async () => {
      const { metadata } = await scaled.get('web')
      await scaled.patch(
        'web',
        { metadata: { resourceVersion: metadata.resourceVersion }, spec: { replicas } },
        { type: 'merge' },
      )
    })
    await until(() => informers.for(deployments).get(namespace, 'web')?.status?.replicas === replicas)
  }
  const bind: Probe = async (round) => {
    const name = `pod-${round}`
    await send(() =>
      bound.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { containers } }),
    )
    await until(() => informers.for(pods).get(namespace, name)?.spec?.nodeName)
    await send(() => bound.delete(name, { gracePeriodSeconds: 0 }), isNotFound)
  }
  return new Map<string, Probe>([
    ['a write', (round) => mark('written', round)],
    ['a watch event', watch],
    ['the scaling of a Deployment', scale],
    ['the binding of a pod', bind],
  ])
}
