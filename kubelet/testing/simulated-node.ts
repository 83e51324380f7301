/** A kubelet on a fake machine, for tests. */
import { pods } from '../../lib/api/core/pod.ts'
import type { Pod, PodSpec } from '../../lib/api/types.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import type { Files } from '../../lib/platform/files.ts'
import { simIdentity } from '../../lib/platform/sim/index.ts'
import {
  createFakeNodeHost,
  type FakeNodeHost,
  type Kubelet,
  type KubeletConfig,
  startKubelet,
} from '../index.ts'
import type { MachineFacts, MachineUsage } from '../host/node-host.ts'
import { podWithSpec } from './pod-fixtures.ts'

/** One node with its API, in virtual time. */
export class SimulatedNode extends TestWorld {
  readonly host: FakeNodeHost
  /** Overrides the machine's resource usage. */
  usage: Partial<MachineUsage> = {}
  kubelet: Kubelet | undefined

  constructor(facts: Partial<MachineFacts> = {}) {
    super(1n, 'n1')
    this.host = createFakeNodeHost(this.store.platform, {
      podCidr: '10.244.1.0/24',
      facts: { cpuMillis: 2000, ...facts },
      usage: () => this.usage,
    })
  }

  get files(): Files {
    return this.store.platform.files
  }

  async start(config: Partial<KubeletConfig> = {}): Promise<void> {
    const { platform } = this.startProcess({ name: 'kubelet', machine: this.machine('n1') })
    const starting = startKubelet(
      platform,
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
    await this.run(100)
    this.kubelet = await starting
  }

  async stop(): Promise<void> {
    const closing = this.kubelet?.close()
    await this.run(100)
    await closing
  }

  async create(name: string, spec: Partial<PodSpec> = {}): Promise<void> {
    this.api.set(pods, podWithSpec(spec, name))
  }

  async pod(name: string): Promise<Pod | undefined> {
    return this.api.get(pods, 'default', name)
  }

  async running(): Promise<readonly string[]> {
    const all = await this.host.runtime.list()
    return all
      .filter((record) => record.state === 'running')
      .map((record) => `${record.podName}/${record.containerName}/${record.attempt}`)
  }
}
