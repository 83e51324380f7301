/** A kubelet on a fake machine, for tests. */
import { pods } from '../../api/core/pod.ts'
import type { Resource } from '../../api/kind.ts'
import type { Pod, PodSpec } from '../../api/types.ts'
import type { ApiObject } from '../../client/index.ts'
import { TestApi } from '../../client/testing/test-api.ts'
import type { Files } from '../../platform/files.ts'
import { type SimProcess, SimWorld, simIdentity } from '../../platform/sim/index.ts'
import {
  createFakeNodeHost,
  type FakeNodeHost,
  type Kubelet,
  type KubeletConfig,
  startKubelet,
} from '../index.ts'
import type { MachineFacts, MachineUsage } from '../node-host.ts'
import { podOf } from './pod-fixtures.ts'

/** One node with its API, in virtual time. */
export class SimulatedNode {
  readonly world = new SimWorld(1n)
  readonly api: TestApi
  readonly host: FakeNodeHost
  /** Overrides the machine's resource usage. */
  usage: Partial<MachineUsage> = {}
  kubelet: Kubelet | undefined
  #process: SimProcess

  constructor(facts: Partial<MachineFacts> = {}) {
    const hardware = this.world.startProcess({ name: 'hardware', machine: this.world.machine('n1') })
    this.#process = hardware
    this.api = new TestApi(hardware.platform.clock)
    this.host = createFakeNodeHost(hardware.platform, {
      podCidr: '10.244.1.0/24',
      facts: { cpuMillis: 2000, ...facts },
      usage: () => this.usage,
    })
  }

  get files(): Files {
    return this.#process.platform.files
  }

  async start(config: Partial<KubeletConfig> = {}): Promise<void> {
    this.#process = this.world.startProcess({ name: 'kubelet', machine: this.world.machine('n1') })
    const starting = startKubelet(
      this.#process.platform,
      {
        nodeName: 'n1',
        client: this.api.client,
        rootDir: '/node',
        address: '10.64.0.1',
        port: undefined,
        podCidr: '10.244.1.0/24',
        serverTls: simIdentity('ca', 'system:node:n1', ['system:nodes']),
        ...config,
      },
      this.host,
    )
    await this.world.run(100)
    this.kubelet = await starting
  }

  async stop(): Promise<void> {
    const closing = this.kubelet?.close()
    await this.world.run(100)
    await closing
  }

  async run(ms: number): Promise<void> {
    await this.world.run(ms)
  }

  async create(name: string, spec: Partial<PodSpec> = {}): Promise<void> {
    this.api.set(pods, podOf(spec, name))
  }

  async pod(name: string): Promise<Pod | undefined> {
    return await this.get(pods, name, 'default')
  }

  async get<T extends ApiObject>(
    resource: Resource<T>,
    name: string,
    namespace?: string,
  ): Promise<T | undefined> {
    try {
      return await this.api.client.resource(resource, namespace).get(name)
    } catch {
      return undefined
    }
  }

  async running(): Promise<readonly string[]> {
    const all = await this.host.runtime.list()
    return all
      .filter((record) => record.state === 'running')
      .map((record) => `${record.podName}/${record.containerName}/${record.attempt}`)
  }
}
