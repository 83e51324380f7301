/**
 * The world of a component's unit tests: virtual time and the model API. A test reaches the API directly, or
 * through the real client and fake apiservers. Subclasses add the component under test.
 */
import { type SimProcess, SimWorld } from '../../platform/sim/index.ts'
import type { ComponentClient, ApiClientConfig } from '../api-client.ts'
import { createApiClient } from '../create-client.ts'
import { FakeCluster, startFakeApiserver } from './fake-apiserver.ts'

export class TestWorld extends SimWorld {
  /** The process that holds the objects. */
  readonly store: SimProcess
  readonly api: FakeCluster
  readonly servers: SimProcess[] = []

  /** The API reads the clock of the machine `machineName`. */
  constructor(seed = 1n, machineName = 'store') {
    super(seed)
    this.store = this.startProcess({ name: machineName })
    this.api = new FakeCluster(this.store.platform.clock)
  }

  /** Starts the apiservers a1, a2, … */
  async serve(replicas = 2): Promise<this> {
    for (let index = 1; index <= replicas; index += 1) {
      const process = this.startProcess({ name: `a${index}` })
      this.servers.push(process)
      await startFakeApiserver(process.platform, this.api, { host: process.name, port: 6443 })
    }
    return this
  }

  /** A new process with a client of its own. */
  client(name: string, config?: Partial<ApiClientConfig>): { process: SimProcess; client: ComponentClient } {
    const process = this.startProcess({ name })
    const servers = this.servers.map((server) => `http://${server.name}:6443`)
    return { process, client: createApiClient(process.platform, { servers, userAgent: name, ...config }) }
  }
}
