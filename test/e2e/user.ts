/** User actions on a cluster, through kubectl if it is installed and Skedia's own client otherwise. */
import { existsSync, readFileSync } from 'node:fs'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { services } from '../../lib/api/core/service.ts'
import type { Deployment, Pod } from '../../lib/api/types.ts'
import { type ComponentClient, createApiClient } from '../../lib/client/index.ts'
import type { E2eCluster } from './cluster.ts'

const rolloutTimeoutMs = 60_000
const namespace = 'default'

/** Whether real kubectl is on this machine. */
export function hasKubectl(): boolean {
  return (process.env['PATH'] ?? '').split(':').some((directory) => existsSync(`${directory}/kubectl`))
}

export class E2eUser {
  readonly #cluster: E2eCluster
  readonly #kubectl = hasKubectl()
  #client: ComponentClient | undefined

  constructor(cluster: E2eCluster) {
    this.#cluster = cluster
  }

  /** Used for reads, and for writes if kubectl is missing. */
  get client(): ComponentClient {
    if (this.#client === undefined) {
      const read = (name: string) => readFileSync(`${this.#cluster.dir}/pki/${name}`, 'utf8')
      this.#client = createApiClient(this.#cluster.platform, {
        servers: [this.#cluster.endpoint],
        tls: {
          certificateAuthority: read('ca.crt'),
          certificate: read('admin.crt'),
          privateKey: read('admin.key'),
        },
        userAgent: 'skedia-e2e',
      })
    }
    return this.#client
  }

  close(): void {
    this.#client?.close()
    this.#client = undefined
  }

  /** Runs kubectl. @throws if it fails */
  async kubectl(...args: readonly string[]): Promise<string> {
    const result = await this.#cluster.run('kubectl', args)
    if (result.code !== 0)
      throw new Error(`kubectl ${args.join(' ')}: exit ${result.code}\n${result.stdout}${result.stderr}`)
    return result.stdout
  }

  async readyNodes(): Promise<readonly string[]> {
    const { items } = await this.client.resource(nodes).list()
    return items
      .filter((node) => node.status.conditions?.some((one) => one.type === 'Ready' && one.status === 'True'))
      .map((node) => node.metadata.name)
  }

  async createDeployment(name: string, image: string, replicas: number): Promise<void> {
    if (this.#kubectl) {
      await this.kubectl('create', 'deployment', name, `--image=${image}`, `--replicas=${replicas}`)
      return
    }
    const labels = { app: name }
    const deployment: Deployment = {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name, namespace, labels },
      spec: {
        replicas,
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers: [{ name: 'web', image }] } },
      },
    }
    await this.client.resource(deployments, namespace).create(deployment)
  }

  async setImage(name: string, image: string): Promise<void> {
    if (this.#kubectl) await this.kubectl('set', 'image', `deployment/${name}`, `web=${image}`)
    else await this.#patch(name, { spec: { template: { spec: { containers: [{ name: 'web', image }] } } } })
  }

  async expose(name: string, port: number, targetPort: number): Promise<void> {
    if (this.#kubectl) {
      await this.kubectl('expose', `deployment/${name}`, `--port=${port}`, `--target-port=${targetPort}`)
      return
    }
    await this.client.resource(services, namespace).create({
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, namespace },
      spec: { selector: { app: name }, ports: [{ port, targetPort, protocol: 'TCP' }] },
    })
  }

  /**
   * Waits as `kubectl rollout status` does: the newest template is on every replica, and all are available.
   */
  async rolledOut(name: string, timeoutMs = rolloutTimeoutMs): Promise<void> {
    await this.#cluster.waitFor(`rollout of ${name}`, timeoutMs, async () => {
      const deployment = await this.client.resource(deployments, namespace).get(name)
      const wanted = deployment.spec.replicas
      const status = deployment.status
      if ((status.observedGeneration ?? 0) < (deployment.metadata.generation ?? 0)) return false
      return (
        status.updatedReplicas === wanted && status.replicas === wanted && status.availableReplicas === wanted
      )
    })
    if (this.#kubectl) await this.kubectl('rollout', 'status', `deployment/${name}`, '--timeout=20s')
  }

  async podsOf(app: string): Promise<readonly Pod[]> {
    const { items } = await this.client.resource(pods, namespace).list({ labelSelector: `app=${app}` })
    return items.filter((pod) => pod.metadata.deletionTimestamp === undefined)
  }

  async readyPodsOf(app: string): Promise<readonly Pod[]> {
    return (await this.podsOf(app)).filter((pod) => isPodReady(pod))
  }

  async clusterIp(service: string): Promise<string> {
    const found = await this.client.resource(services, namespace).get(service)
    return found.spec.clusterIP ?? ''
  }

  async #patch(name: string, patch: unknown): Promise<void> {
    await this.client.resource(deployments, namespace).patch(name, patch, { type: 'strategic' })
  }
}

/** A script that requests `url` `count` times, each on a new connection. */
const requestScript = `
const [url, count] = process.argv.slice(1)
const ask = (left) => left > 0 && require('node:http')
  .get(url, { agent: false, timeout: 2000 }, (answer) => {
    if (answer.statusCode !== 200) { console.error('status ' + answer.statusCode); process.exit(1) }
    let text = ''
    answer.on('data', (chunk) => { text += chunk })
    answer.on('end', () => { console.log(text.trim()); ask(left - 1) })
  })
  .on('timeout', function () { this.destroy(new Error('no answer within 2 s')) })
  .on('error', (error) => { console.error(error.message); process.exit(1) })
ask(Number(count))
`

/**
 * Requests `url` `count` times from n1's network namespace, where Services are reachable.
 * @throws on the first error or status other than 200, which may come from a gateway if no rule matched
 */
export async function responsesOf(
  cluster: E2eCluster,
  url: string,
  count: number,
  node = 'n1',
): Promise<readonly string[]> {
  const namespaceFile = `/run/netns/sk-${cluster.file.id}-${node}`
  const args = [`--net=${namespaceFile}`, process.execPath, '-e', requestScript, url, `${count}`]
  const result = await cluster.run('nsenter', args)
  if (result.code !== 0) throw new Error(`GET ${url} from ${node}: ${result.stderr.trim()}`)
  return result.stdout.trim().split('\n')
}

/** Makes a single request. */
export async function requestFromNode(cluster: E2eCluster, url: string): Promise<string> {
  const [response] = await responsesOf(cluster, url, 1)
  return response ?? ''
}

/** The ids of this cluster's running containers, according to `runc list`. */
export async function runningContainerIds(cluster: E2eCluster): Promise<readonly string[]> {
  const { stdout } = await cluster.run('runc', ['list', '--format', 'json'])
  const all: unknown = JSON.parse(stdout || '[]')
  if (!Array.isArray(all)) return [] // runc prints null for none
  return all
    .filter(
      (one: { status: string; bundle: string }) =>
        one.status === 'running' && one.bundle.startsWith(cluster.dir),
    )
    .map((one: { id: string }) => one.id)
}
