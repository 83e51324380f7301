/** Administrator clients that create ConfigMaps as fast as they can, and ignore Retry-After. */
import type { ComponentClient } from '../../lib/client/index.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { readAll } from '../../lib/platform/async/read-all.ts'
import { adminClient } from '../bench/cluster/workload.ts'
import type { E2eCluster } from './cluster.ts'

const request = {
  method: 'POST',
  path: '/api/v1/namespaces/default/configmaps',
  body: JSON.stringify({ metadata: { generateName: 'flood-' } }),
  timeoutMs: 60_000,
}

export class Flood {
  created = 0
  /** Responses with status 429 and a Retry-After header. */
  rejected = 0
  readonly #cluster: E2eCluster
  readonly #client: ComponentClient
  readonly #loops: Promise<void>[] = []
  #isStopped = false

  constructor(cluster: E2eCluster) {
    this.#cluster = cluster
    this.#client = adminClient(cluster, cluster.endpoint, 'flood')
  }

  /** Raises the number of concurrent requests to `concurrency`. */
  raiseTo(concurrency: number): void {
    while (this.#loops.length < concurrency) this.#loops.push(this.#loop())
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#client.close()
    await Promise.all(this.#loops)
  }

  async #loop(): Promise<void> {
    while (!this.#isStopped) {
      try {
        const { status, headers, body } = await this.#client.raw(request)
        await readAll(body, { sizeBytesMax: Infinity })
        if (status === 201) this.created += 1
        if (status === 429 && Number(headers['retry-after']) >= 1) this.rejected += 1
      } catch {
        await sleep(this.#cluster.platform.clock, 100) // an apiserver was killed, or the flood has stopped
      }
    }
  }
}

/** Whether `skedia status` reports an overloaded apiserver. */
export async function reportsOverload(cluster: E2eCluster): Promise<boolean> {
  return JSON.stringify(await cluster.status()).includes('apiserver-overloaded')
}
