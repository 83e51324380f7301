/** Kubernetes' kubelet on a private containerd. It changes no kernel setting and no firewall rule. */
import type { ChildProcess } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { createCriNodeHost } from '../../../kubelet/index.ts'
import { Containerd } from '../../../kubelet/testing/containerd.ts'
import { RealNode } from '../../../kubelet/testing/real-node.ts'
import { end, startChild } from '../../../harness/real/children.ts'

/** The kubelet insists on these, so its mount namespace shows them in place of the real ones. */
const sysctls = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
}

interface Settings {
  readonly flags?: readonly string[]
  /** Fields of the KubeletConfiguration. */
  readonly configuration?: object
  /** URLs by registry. */
  readonly mirrors?: Readonly<Record<string, string>>
  /** Lets containerd see the kubelet's mounts, which volumes need. The caller must have a mount namespace. */
  readonly sharesMounts?: boolean
}

export class UpstreamNode {
  readonly #binary: string
  readonly #kubeconfig: string
  /** Provides the directory and network, and removes what is left. Its own kubelet is not started. */
  readonly #machine: RealNode = new RealNode(() =>
    createCriNodeHost(this.#machine.platform, {
      ...this.#machine.machine,
      endpoint: this.#containerd.socket,
    }),
  )
  readonly #containerd: Containerd = new Containerd(this.#machine)
  #kubelet: ChildProcess | undefined

  constructor(binary: string, kubeconfig: string) {
    this.#binary = binary
    this.#kubeconfig = kubeconfig
  }

  get directory(): string {
    return this.#machine.dir
  }

  async start(settings: Settings = {}): Promise<void> {
    const { directory } = this
    await this.#containerd.start(settings.mirrors)
    writeFileSync(
      `${directory}/kubelet.json`,
      JSON.stringify({ ...this.#configuration(), ...settings.configuration }),
    )
    const mounts = Object.entries(sysctls).map(([name, value], index) => {
      writeFileSync(`${directory}/sysctl-${index}`, `${value}\n`)
      return `mount --bind sysctl-${index} /proc/sys/${name}`
    })
    const script = [
      'cd "$0"',
      ...mounts,
      'mount -t tmpfs none /var/lib',
      'mount -t tmpfs none /var/log',
      'exec "$@"',
    ]
    const flags = [
      `--config=${directory}/kubelet.json`,
      `--kubeconfig=${this.#kubeconfig}`,
      `--root-dir=${directory}/kubelet`,
      '--hostname-override=upstream',
      '--node-ip=127.0.0.1',
      ...(settings.flags ?? []),
    ]
    const args = [
      '--mount',
      `--propagation=${settings.sharesMounts ? 'unchanged' : 'slave'}`,
      'sh',
      '-c',
      script.join(' && '),
      directory,
      this.#binary,
      ...flags,
    ]
    this.#kubelet = startChild({ path: 'unshare', args, name: 'kubelet', directory })
  }

  async close(): Promise<void> {
    if (this.#kubelet) await end(this.#kubelet)
    await this.#containerd.kill()
    await this.#machine.remove()
  }

  #configuration(): object {
    return {
      apiVersion: 'kubelet.config.k8s.io/v1beta1',
      kind: 'KubeletConfiguration',
      containerRuntimeEndpoint: `unix://${this.#containerd.socket}`,
      podLogsDir: `${this.directory}/pods`,
      volumePluginDir: `${this.directory}/plugins`,
      enableServer: false,
      healthzPort: 0,
      oomScoreAdj: 0,
      protectKernelDefaults: true,
      makeIPTablesUtilChains: false,
      failSwapOn: false,
      failCgroupV1: false,
      cgroupsPerQOS: false,
      enforceNodeAllocatable: [],
      evictionHard: {},
      imageGCHighThresholdPercent: 100,
    }
  }
}
