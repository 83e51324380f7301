/** The workload of `bench cluster` and of the overload tests. It uses only the Kubernetes API. */
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { leases } from '../../../lib/api/coordination/lease.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { type ComponentClient, createApiClient } from '../../../lib/client/index.ts'
import { clusterIdentity } from '../../../cluster/state/pki/identities.ts'
import type { E2eCluster } from '../../e2e/cluster.ts'

const replicasMax = 100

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
  async deploy(pods: number): Promise<void> {
    const create = (client: ComponentClient, index: number): Promise<unknown> => {
      const labels = { app: `web-${index}` }
      return client.resource(deployments, 'default').create({
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        metadata: { name: labels.app },
        spec: {
          replicas: Math.min(replicasMax, pods - index * replicasMax),
          selector: { matchLabels: labels },
          template: {
            metadata: { labels },
            spec: { containers: [{ name: 'web', image: 'skedia.local/web:1' }] },
          },
        },
      })
    }
    const length = Math.ceil(pods / replicasMax)
    await this.#run((client) => Promise.all(Array.from({ length }, (_, index) => create(client, index))))
  }

  async readyPods(): Promise<number> {
    const { items } = await this.#run((client) => client.resource(deployments, 'default').list())
    return items.reduce((sum, { status }) => sum + (status.readyReplicas ?? 0), 0)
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
