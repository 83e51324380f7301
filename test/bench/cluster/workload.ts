/** The workload of `bench cluster` and of the overload tests. It uses only the Kubernetes API. */
import { setTimeout as delay } from 'node:timers/promises'
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { leases } from '../../../lib/api/coordination/lease.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { type ComponentClient, createApiClient } from '../../../lib/client/index.ts'
import { clusterIdentity } from '../../../cluster/state/pki/identities.ts'
import type { E2eCluster } from '../../e2e/cluster.ts'

const replicasMax = 100
const podsPerPage = 2000

export type SingleVerb = 'create' | 'get' | 'patch'

/** A client with the administrator's certificate. */
export function adminClient(cluster: E2eCluster, server: string, userAgent: string): ComponentClient {
  const tls = clusterIdentity(cluster.platform.files, cluster.dir, 'admin')
  return createApiClient(cluster.platform, { servers: [server], tls, userAgent })
}

/** Like kubectl, it opens a new connection for each command. */
export class BenchWorkload {
  readonly #connect: () => ComponentClient

  constructor(cluster: E2eCluster, server: string = cluster.endpoint) {
    this.#connect = () => adminClient(cluster, server, 'skedia-bench')
  }

  /** Creates Deployments of 100 replicas, all at once. */
  async deploy(podCount: number): Promise<void> {
    const create = (client: ComponentClient, index: number): Promise<unknown> => {
      const labels = { app: `web-${index}` }
      return client.resource(deployments, 'default').create({
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        metadata: { name: labels.app },
        spec: {
          replicas: Math.min(replicasMax, podCount - index * replicasMax),
          selector: { matchLabels: labels },
          template: {
            metadata: { labels },
            spec: { containers: [{ name: 'web', image: 'skedia.local/web:1' }] },
          },
        },
      })
    }
    const length = Math.ceil(podCount / replicasMax)
    await this.#run((client) => Promise.all(Array.from({ length }, (_, index) => create(client, index))))
  }

  async readyPods(): Promise<number> {
    const { items } = await this.#run((client) => client.resource(deployments, 'default').list())
    return items.reduce((sum, { status }) => sum + (status.readyReplicas ?? 0), 0)
  }

  /** Counts the pods that were created before `wallMs`, are ready, and are not being deleted. */
  podsIntactSince(wallMs: number): Promise<number> {
    return this.#run(async (client) => {
      let count = 0
      let token: string | undefined
      do {
        const page = await client.resource(pods, 'default').list({ limit: podsPerPage, continue: token })
        count += page.items
          .filter(({ metadata }) => Date.parse(metadata.creationTimestamp) <= wallMs)
          .filter((pod) => isPodReady(pod) && pod.metadata.deletionTimestamp === undefined).length
        token = page.continue
      } while (token !== undefined)
      return count
    })
  }

  /** Creates, gets and patches one ConfigMap after another. Returns how long each request took, in ms. */
  latenciesMs(durationMs: number): Promise<Readonly<Record<SingleVerb, readonly number[]>>> {
    return this.#run(async (client) => {
      const maps = client.resource(configMaps, 'default')
      const samples: Record<SingleVerb, number[]> = { create: [], get: [], patch: [] }
      const time = async (verb: SingleVerb, request: () => Promise<unknown>): Promise<void> => {
        const startMs = performance.now()
        await request()
        samples[verb].push(performance.now() - startMs)
      }
      // The pause keeps the client from taking most of its samples while the cluster is otherwise idle.
      for (const endMs = performance.now() + durationMs; performance.now() < endMs; await delay(100)) {
        const name = `sample-${samples.create.length}`
        await time('create', () => maps.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } }))
        await time('get', () => maps.get(name))
        await time('patch', () => maps.patch(name, { data: { key: 'value' } }, { type: 'merge' }))
      }
      return samples
    })
  }

  /** Counts the nodes that have been Ready without interruption since `wallMs`. */
  async nodesReadySince(wallMs: number): Promise<number> {
    const { items } = await this.#run((client) => client.resource(nodes).list())
    return items
      .flatMap(({ status }) => status.conditions ?? [])
      .filter(({ type, status }) => type === 'Ready' && status === 'True')
      .filter(({ lastTransitionTime }) => Date.parse(lastTransitionTime ?? '') <= wallMs).length
  }

  /**
   * Reads the Leases of the controller-manager and the scheduler. Returns their total number of holder
   * changes, and the older of their renewal times.
   */
  async leaderLeases(): Promise<{ readonly transitions: number; readonly renewedMs: number }> {
    const names = ['kube-controller-manager', 'kube-scheduler']
    const found = await this.#run((client) =>
      Promise.all(names.map((name) => client.resource(leases, 'kube-system').get(name))),
    )
    return {
      transitions: found.reduce((sum, { spec }) => sum + (spec.leaseTransitions ?? 0), 0),
      renewedMs: Math.min(...found.map(({ spec }) => Date.parse(spec.renewTime ?? ''))),
    }
  }

  /** How long a new connection and one GET take. */
  async responseMs(): Promise<number> {
    const startMs = performance.now()
    await this.#run((client) => client.read('/api/v1/namespaces/default'))
    return performance.now() - startMs
  }

  async #run<R>(command: (client: ComponentClient) => Promise<R>): Promise<R> {
    const client = this.#connect()
    try {
      return await command(client)
    } finally {
      client.close()
    }
  }
}
