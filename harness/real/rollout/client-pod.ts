/** The pod in which a test's clients run, so that they go through cluster DNS and the Service's rules. */
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import type { Container, Volume } from '../../../lib/api/types.ts'
import { describePod } from '../../../lib/trace/pod-sentences.ts'
import { podStatusEventOf } from '../application/pod-observer.ts'
import { waitForApplication } from '../application/waiting.ts'
import type { ExecRequest } from './pod-exec.ts'
import { type ApplicationSite, clientKey, podsAt } from './site.ts'

/** As process 1, the shell must reap the orphans of commands that have timed out. */
const idleScript = 'trap exit TERM; while :; do sleep 3600 & wait; done'
const filesDirectory = '/skedia/files'

export interface ClientPodSpec {
  readonly container: Omit<Container, 'name'>
  readonly volumes?: readonly Volume[]
  /** For a NetworkPolicy that admits only certain clients. */
  readonly labels?: Readonly<Record<string, string>> | undefined
  /** By name, the bytes of the files in the working directory. */
  readonly files?: ReadonlyMap<string, Uint8Array>
}

export interface ClientPod {
  readonly node: string
  request(...command: readonly string[]): ExecRequest
  remove(): Promise<void>
}

/** @throws Error that says why the pod does not run, after removing it */
export async function startClientPod(site: ApplicationSite, spec: ClientPodSpec): Promise<ClientPod> {
  const { cluster, namespace } = site
  const { container, volumes = [], labels, files = new Map() } = spec
  const node = await chooseNode(site)
  const name = `skedia-client-${site.internals.platform.random.int(36 ** 5).toString(36)}`
  const metadata = { name, namespace, labels: { ...labels, [clientKey]: '' } }
  const podClient = cluster.client.resource(pods, namespace)
  const remove = async (): Promise<void> => {
    const fieldSelector = `metadata.name=${name}`
    await podClient.deleteCollection({ fieldSelector, gracePeriodSeconds: 0 })
    await cluster.client.resource(configMaps, namespace).deleteCollection({ fieldSelector })
    site.internals.cleanups?.delete(remove)
  }
  site.internals.cleanups?.add(remove)
  const binaryData = Object.fromEntries(
    [...files].map(([key, bytes]) => [key, Buffer.from(bytes).toString('base64')]),
  )
  const client = {
    ...container,
    name: 'client',
    command: ['sh', '-c', idleScript],
    workingDir: filesDirectory,
    // Without a request, the clients would get almost no CPU beside pods that have one.
    resources: { requests: { cpu: '100m' } },
    volumeMounts: [...(container.volumeMounts ?? []), { name: 'files', mountPath: filesDirectory }],
  }
  const podSpec = {
    nodeName: node,
    tolerations: [{ operator: 'Exists' }],
    terminationGracePeriodSeconds: 1,
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    containers: [client],
    volumes: [...volumes, { name: 'files', configMap: { name, defaultMode: 0o755 } }],
  }
  try {
    await cluster.apply(
      { apiVersion: 'v1', kind: 'ConfigMap', metadata, binaryData },
      { apiVersion: 'v1', kind: 'Pod', metadata, spec: podSpec },
    )
    await waitForApplication(cluster, "the clients' pod", async () => {
      const pod = await podClient.get(name)
      if (!isPodReady(pod)) throw new Error(`${name} is ${describePod(podStatusEventOf(pod))}`)
      return true
    })
  } catch (error) {
    // The first error says more than a failure of the removal would.
    await remove().catch(() => {})
    throw error
  }
  return { node, remove, request: (...command) => ({ namespace, pod: name, container: 'client', command }) }
}

/** The node that is reserved for clients, or else the last of those with the fewest replicas. */
async function chooseNode(site: ApplicationSite): Promise<string> {
  const { items } = await site.internals.client.resource(nodes).list()
  const replicas = await podsAt(site)
  const usable = items.filter(
    ({ metadata, status }) =>
      isConditionTrue(status.conditions, 'Ready') && !metadata.name.startsWith('fake-'),
  )
  const reserved = usable.find(({ spec }) => spec.taints?.some(({ key }) => key === clientKey))
  const countOn = (name: string): number => replicas.filter(({ spec }) => spec.nodeName === name).length
  const names = usable.map(({ metadata }) => metadata.name).reverse()
  const name = reserved?.metadata.name ?? names.sort((a, b) => countOn(a) - countOn(b))[0]
  if (name === undefined) throw new Error("no node is Ready for the clients' pod")
  return name
}
