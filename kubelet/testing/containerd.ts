/**
 * A private containerd for tests. Its root, state, socket and CNI config are in the test node's directory.
 */
import type { ChildProcess } from '../../lib/platform/processes.ts'
import { writeLayout } from '../images/image-build.ts'
import { webImages } from '../images/web-image.ts'
import { machineArchitecture } from '../index.ts'
import { RpcClient } from '../rpc/socket-rpc.ts'
import { cri } from '../runtime/cri/messages.ts'
import type { RealNode } from './real-node.ts'

const pauseImage = 'skedia.local/pause:1'

export class Containerd {
  readonly socket: string
  readonly #node: RealNode
  #process: ChildProcess | undefined

  constructor(node: RealNode) {
    this.#node = node
    this.socket = `${node.dir}/containerd.sock`
  }

  /** Starts containerd and imports the web and sandbox images. `mirrors` are URLs by registry. */
  async start(mirrors: Readonly<Record<string, string>> = {}): Promise<void> {
    const { dir, platform, machine } = this.#node
    const { files, processes } = platform
    const ipam = { type: 'host-local', subnet: machine.podCidr, dataDir: `${machine.rootDir}/ipam` }
    const plugins = [{ type: 'bridge', bridge: machine.bridge, isGateway: true, ipam }]
    files.makeDirectory(`${dir}/cni`)
    files.write(`${dir}/cni/pods.conflist`, JSON.stringify({ cniVersion: '1.0.0', name: 'skedia', plugins }))
    const sections = Object.entries(mirrors).map(
      ([registry, url]) =>
        `[plugins."io.containerd.grpc.v1.cri".registry.mirrors."${registry}"]\nendpoint = ["${url}"]\n`,
    )
    files.write(`${dir}/config.toml`, this.#configuration() + sections.join(''))
    this.#process = await processes.spawn({
      command: 'containerd',
      args: ['--config', `${dir}/config.toml`],
      output: { file: `${dir}/containerd.log` },
    })
    const client = new RpcClient(platform.network, this.socket)
    const count = () =>
      client.call(cri.listImages, {}).then(
        ({ items = [] }) => items.length,
        () => undefined,
      )
    try {
      if ((await this.#node.until('containerd', count)) === 0) await this.#importImages()
      await this.#node.until('its images', async () => (await count()) === 2)
    } finally {
      client.close()
    }
  }

  /** Containers keep running. */
  async kill(): Promise<void> {
    this.#process?.kill('SIGKILL')
    await this.#process?.exited
  }

  async ctr(...args: readonly string[]): Promise<void> {
    await this.#node.platform.processes.run({
      command: 'ctr',
      args: ['--address', this.socket, '--namespace', 'k8s.io', ...args],
      timeoutMs: 60_000,
    })
  }

  async #importImages(): Promise<void> {
    const { dir, platform } = this.#node
    const images = webImages(platform.files.readBytes('/bin/busybox'), machineArchitecture())
      .slice(0, 1)
      .flatMap((web) => [web, { ...web, name: pauseImage, config: { Entrypoint: ['/bin/sleep', '3600'] } }])
    await writeLayout(platform, `${dir}/layout`, images)
    await this.#node.shell(`tar -C ${dir}/layout -cf ${dir}/images.tar .`)
    await this.ctr('images', 'import', `${dir}/images.tar`)
  }

  #configuration(): string {
    const { dir } = this.#node
    return `version = 2
root = "${dir}/root"
state = "${dir}/state"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[grpc]
address = "${this.socket}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${pauseImage}"
restrict_oom_score_adj = true
netns_mounts_under_state_dir = true
disable_apparmor = true
# The defaults since containerd 2.0.
enable_unprivileged_ports = true
enable_unprivileged_icmp = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "${dir}/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { Root = "${dir}/runc" }
`
  }
}
