/** A machine with real processes, containers and system calls. */
import { type ComponentClient, createApiClient } from '../../lib/client/index.ts'
import {
  type ClusterFile,
  portOf,
  type ProcessSpec,
  readClusterFile,
} from '../../cluster/definition/cluster-file.ts'
import { defaultBasePort } from '../../cluster/host/ports.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import { readState } from '../../kubelet/state/state-files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { withTunnel } from '../../lib/platform/node/network/tunnel.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { ProcessError } from '../../lib/platform/processes.ts'
import { machineFlagsOf, commandOutcomeOf } from '../e2e/real-site.ts'
import type { CommandReply } from '../../harness/workloads/life/advice.ts'
import {
  type ContainerShell,
  type DiskTrouble,
  diskDirectory,
  type LifeMachine,
  type ProcessEntry,
  userDirectory,
} from '../../harness/workloads/life/machine.ts'
import { LifeNamespaces } from './namespaces.ts'

const filler = `${diskDirectory}/filler`
const fillScripts = {
  'full-disk': `for size in 256M 16M 1M 64K 4K; do while fallocate -l $size ${filler}/$((n += 1)); do :; done; done`,
  'no-inodes': `while true > ${filler}/$((n += 1)); do :; done`,
} as const

export class RealLifeMachine implements LifeMachine {
  readonly #host = createNodePlatform({ component: 'life', logLevel: 'silent' })
  readonly #namespaces = new LifeNamespaces(this.#host)
  readonly #tunnel = { socketPath: this.#namespaces.tunnelSocket, cidrs: ['0.0.0.0/0'] }
  readonly platform: Platform = { ...this.#host, network: withTunnel(this.#host.network, this.#tunnel) }
  readonly address = '127.0.0.1'
  readonly quotaBytes: number = 32 * 2 ** 20
  readonly busybox: Uint8Array = this.platform.files.readBytes('/bin/busybox')
  /**
   * The flags of the first `skedia up`. They lower the store's quota, and leave all other settings at their
   * defaults.
   */
  readonly flags: readonly string[] = ['--config', `${userDirectory}/cluster.yaml`]
  dir = `${diskDirectory}/cluster`
  #client: { readonly api: ComponentClient; readonly credentials: string } | undefined
  #copies = 0

  get root(): string {
    return this.#namespaces.root
  }

  async install(): Promise<void> {
    await this.#namespaces.install()
    await this.#namespaces.boot()
    const config = { extraArgs: { store: { 'quota-backend-bytes': `${this.quotaBytes}` } } }
    this.platform.files.write(`${this.root}${this.flags[1]}`, JSON.stringify(config))
  }

  async close(): Promise<void> {
    await this.#halt({ losesUnsynced: false })
    await this.#namespaces.remove()
  }

  /** The output of `skedia`, for a person. */
  async show(...args: readonly string[]): Promise<string> {
    const { stdout, stderr } = await this.#skedia(args)
    return stdout + stderr
  }

  async skedia(...args: readonly string[]): Promise<CommandReply> {
    const [command = ''] = args
    try {
      const { code = 1, stdout, stderr } = await this.#skedia([...args, ...machineFlagsOf(command)])
      return commandOutcomeOf(command, { code, stdout, stderr })
    } catch (error) {
      // A reboot has ended the command.
      if (error instanceof ProcessError && error.result?.signal && error.code === 'EXIT')
        return { isOk: false, advice: [] }
      throw error
    }
  }

  api(
    identity: TlsIdentity = clusterIdentity(this.platform.files, this.root + this.dir, 'admin'),
  ): ComponentClient {
    const { platform } = this
    // The observer's clock does not step, so it cannot judge the dates of a certificate.
    const tls = { ...identity, isUnverified: true }
    if (this.#client?.credentials === tls.certificate) return this.#client.api
    // The tunnel does not carry the HTTP/2 that the client would choose.
    const http = platform.network.httpClient({ tls, connectTimeoutMs: 10_000 })
    const api = createApiClient(platform, {
      servers: [`https://127.0.0.1:${defaultBasePort}`],
      http,
      userAgent: 'user',
    })
    this.#client = { api, credentials: tls.certificate }
    return api
  }

  shell(containerId: string): ContainerShell {
    const exec = (...command: string[]) => this.#run('runc', 'exec', containerId, '/bin/busybox', ...command)
    return {
      read: (path) => exec('cat', path),
      write: async (path, text) => {
        await exec('sh', '-c', 'printf %s "$1" | /bin/busybox dd of="$0" conv=fsync', path, text)
      },
      remove: async (path) => {
        await exec('rm', '-f', path)
      },
      crash: async () => {
        await this.#run('runc', 'kill', containerId, 'KILL')
      },
      fetch: (url) => exec('timeout', '5', 'wget', '-qO-', url),
    }
  }

  isStopped(pid: number): boolean {
    return this.#host.processes.find(pid)?.state === 'T'
  }

  mountPoints(): readonly string[] {
    const lines = this.platform.files.readText(`${this.root}/proc/1/mounts`).trim().split('\n')
    return lines.map((line) => line.split(' ')[1] ?? '')
  }

  readonly rulesOf = (name: string): Promise<string> => {
    const namespace = this.#cluster?.network?.nodes.find(({ node }) => node === name)?.namespace
    return this.#run('nsenter', `--net=/run/netns/${namespace}`, 'nft', 'list', 'ruleset')
  }

  provide(path: string, content: Uint8Array): void {
    this.platform.files.write(this.root + path, content, { isDurable: true })
  }

  processes(): readonly ProcessEntry[] {
    const { files } = this.platform
    const specs = this.#cluster?.processes ?? []
    const supervisor = readState<ProcessEntry>(files, `${this.root}${this.dir}/run/supervisor.json`)
    const read = (pid: number, file: string): string => {
      try {
        return files.readText(`${this.root}/proc/${pid}/${file}`)
      } catch {
        return '' // It has exited.
      }
    }
    const pids = files.list(`${this.root}/proc`).map(Number).filter(Boolean)
    return pids
      .map((pid) => {
        const [state, parent, ...fields] = read(pid, 'stat')
          .replace(/^.*\) /, '')
          .split(' ')
        const startTicks = Number(fields[17])
        const commandLine = read(pid, 'cmdline')
        // A child has its parent's command line between fork and exec.
        if (
          commandLine === '' ||
          (commandLine === read(Number(parent), 'cmdline') && pid !== supervisor?.pid)
        )
          return undefined
        const isSupervisor = supervisor?.pid === pid && supervisor.startTicks === startTicks
        const name = isSupervisor
          ? 'supervisor'
          : specs.find((spec) => isCommandLineOf(spec, commandLine))?.name
        return name ? { name, pid, startTicks, isPaused: state === 'T' } : undefined
      })
      .filter(isDefined)
  }

  async signal(name: string, signal: string): Promise<void> {
    for (const { pid } of this.processes().filter((one) => one.name === name))
      await this.#sh(`kill -s ${signal.slice(3)} ${pid} || [ ! -d /proc/${pid} ]`)
  }

  async reboot(options: { readonly losesUnsynced: boolean }): Promise<void> {
    await this.#halt(options)
    await this.#namespaces.boot()
  }

  stepClock(offsetMs: number): void {
    this.#namespaces.stepClock(offsetMs)
  }

  async impairDisk(trouble: DiskTrouble): Promise<() => Promise<void>> {
    if (trouble === 'read-only-disk') {
      // As after an I/O error, ext4 takes writes again only when it has been checked and remounted.
      await this.#sh(
        `echo test > /sys/fs/ext4/$(basename $(findmnt -no SOURCE ${diskDirectory}))/trigger_fs_error`,
      )
      return () => this.reboot({ losesUnsynced: false })
    }
    await this.#sh(`mkdir ${filler}; ${fillScripts[trouble]}`)
    return () => this.remove(filler)
  }

  async makeReadOnly(directory: string): Promise<() => Promise<void>> {
    // Make a new bind mount read-only and then move it into place, because an existing mount cannot become
    // read-only while a file is open for writing.
    await this.#sh(`copy=$(mktemp -d -p /run); mount --rbind ${directory} $copy
      mount -o remount,bind,ro $copy; mount --move $copy ${directory}`)
    return () => this.reboot({ losesUnsynced: false })
  }

  async hide(directory: string): Promise<() => Promise<void>> {
    const putBack = await this.copy(directory)
    await this.#sh(`rm -rf ${directory}; mkdir ${directory}; sync -f ${directory}`)
    return () => putBack(directory)
  }

  async copy(directory: string): Promise<(to: string) => Promise<void>> {
    const copy = `${diskDirectory}/copy-${this.#copies++}`
    await this.#run('cp', '-a', directory, copy)
    return async (to) => {
      await this.#sh(`rm -rf ${to}; mv ${copy} ${to}; sync -f ${to}`)
    }
  }

  async remove(directory: string): Promise<void> {
    await this.#run('rm', '-rf', directory)
  }

  get #cluster(): ClusterFile | undefined {
    return readClusterFile(this.platform.files, this.root + this.dir)
  }

  /** Cgroups belong to the host's kernel, which does not reboot. */
  async #halt(options: { readonly losesUnsynced: boolean }): Promise<void> {
    const id = this.#cluster?.id
    await this.#namespaces.halt(options)
    const script = `for path in /sys/fs/cgroup/skedia/$0 /sys/fs/cgroup/*/skedia/$0; do
      [ ! -d $path ] || find $path -depth -type d -delete; done`
    if (id) await this.platform.processes.run({ command: 'sh', args: ['-ec', script, id], timeoutMs: 60_000 })
  }

  #skedia(args: readonly string[]): ReturnType<LifeNamespaces['run']> {
    const command = [process.execPath, `${process.cwd()}/bin/skedia.js`, ...args, '--dir', this.dir]
    return this.#namespaces.run(command, { allowFailure: true })
  }

  #sh(script: string): Promise<string> {
    return this.#run('sh', '-ec', script)
  }

  async #run(...command: readonly string[]): Promise<string> {
    return (await this.#namespaces.run(command)).stdout
  }
}

/** The processes of two nodes have the same ports, so the path of the kubeconfig is compared too. */
function isCommandLineOf(spec: ProcessSpec, commandLine: string): boolean {
  const port = /--healthz-bind-address=[\d.]+:(\d+)/.exec(commandLine)?.[1]
  return (
    Number(port) === portOf(spec, 'health') &&
    (!spec.node || commandLine.includes(`/${spec.name}.kubeconfig`))
  )
}
