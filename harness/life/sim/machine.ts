/** A simulated machine, on which the real supervisor runs the real components. */
import { type ApiClient, createApiClient } from '../../../client/index.ts'
import { defaultBasePort } from '../../../cluster/host/ports.ts'
import { clusterIdentity } from '../../../cluster/pki/identities.ts'
import { ChangeObserver } from '../../../cluster/simulated/changes.ts'
import type { TlsIdentity } from '../../../platform/network.ts'
import type { Platform } from '../../../platform/platform.ts'
import type { SimWorld } from '../../../platform/sim/index.ts'
import type { Outcome } from '../../operator/advice.ts'
import { runCommand } from '../../sim/operations/commands.ts'
import { runComponent } from '../../sim/operations/components.ts'
import { Host, type HostProcess } from '../../sim/operations/host.ts'
import { Lan } from '../../sim/operations/lan.ts'
import type { Simulation } from '../../sim/simulation.ts'
import {
  type ContainerShell,
  type DiskTrouble,
  type Machine,
  registryDirectory,
  userDirectory,
} from '../machine.ts'
import { realComponents } from './components.ts'
import { SimKernel } from './kernel.ts'

const troubles = {
  'full-disk': [{ freeBytes: 0 }, { freeBytes: undefined }],
  'no-inodes': [{ lacksInodes: true }, { lacksInodes: false }],
  'read-only-disk': [{ isReadOnly: true }, { isReadOnly: false }],
} as const

export class SimLifeMachine implements Machine {
  readonly root = ''
  readonly isTimeVirtual = true
  readonly quotaBytes = 6_000_000
  /** The header of a 64-bit ELF file without program headers. */
  readonly busybox = Uint8Array.from({ length: 2000 }, (_, at) => [0x7f, 0x45, 0x4c, 0x46, 2, 1][at] ?? 0)
  readonly platform: Pick<Platform, 'clock' | 'crypto' | 'files'>
  readonly host: Host
  readonly #world: SimWorld
  readonly #kernel: SimKernel
  #client: { readonly api: ApiClient; readonly credentials: string } | undefined
  /** The observer's connections, which reach the machine's loopback and outlast its reboots. */
  readonly loopback: Platform

  constructor({ world, outside }: Simulation) {
    const kernel = new SimKernel(world, () => this.host)
    const lan = new Lan(world)
    const starters = realComponents(kernel, this.quotaBytes, new ChangeObserver(world.loop, ['n1']))
    const apiserverFor = () => {
      const running = this.host.processes().find(({ name }) => /^a\d/.test(name))
      return { host: '127.0.0.1', port: defaultBasePort + Number(running?.name.slice(1) ?? 1) }
    }
    const run = (_: Host, process: HostProcess, args: readonly string[]) =>
      runComponent(process, args, starters)
    this.host = new Host({
      world,
      lan,
      kernel,
      run,
      apiserverFor,
      address: '192.0.2.1',
      onStep: () => {},
      onChange: () => {},
    })
    this.#world = world
    this.#kernel = kernel
    this.loopback = {
      ...outside,
      files: kernel.files,
      network: lan.view(outside.network, this.host.machine.name, apiserverFor),
    }
    this.platform = { ...outside, files: kernel.files }
  }

  get dir(): string {
    return this.host.directory
  }

  set dir(directory: string) {
    this.host.directory = directory
  }

  /** Installs the system, and boots it. */
  async install(): Promise<void> {
    const { files } = this.platform
    for (const directory of [registryDirectory, userDirectory]) files.makeDirectory(directory)
    files.write('/usr/bin/busybox', this.busybox, { isDurable: true })
    await this.#boot()
  }

  skedia(...args: readonly string[]): Promise<Outcome> {
    const log = (text: string) => this.#world.log('user', 'command', text)
    if (args[0] !== 'status') log(`skedia ${args.join(' ')}`)
    return runCommand(this.host, args, { onNote: log, onConfirmed: () => {} })
  }

  api(tls: TlsIdentity = clusterIdentity(this.platform.files, this.dir, 'admin')): ApiClient {
    const credentials = tls.certificate + tls.certificateAuthority
    if (this.#client?.credentials === credentials) return this.#client.api
    const api = createApiClient(this.loopback, {
      servers: [`https://127.0.0.1:${defaultBasePort}`],
      tls,
      userAgent: 'user',
    })
    this.#client = { api, credentials }
    return api
  }

  shell(containerId: string): ContainerShell {
    return this.#kernel.containers.shell(this.platform.files, containerId)
  }

  mountPoints(): readonly string[] {
    return [...this.#kernel.mounts.table.keys()]
  }

  async signal(name: string, signal: string): Promise<void> {
    for (const process of this.host.processes())
      if (process.name === name) this.host.signal(process.pid, signal)
  }

  async reboot({ losesUnsynced }: { readonly losesUnsynced: boolean }): Promise<void> {
    if (!losesUnsynced) this.host.machine.disk.syncAll()
    this.host.cutPower()
    await this.#boot()
  }

  stepClock(offsetMs: number): void {
    this.host.machine.clock.wallOffsetMs += offsetMs
  }

  async impairDisk(trouble: DiskTrouble): Promise<() => Promise<void>> {
    const [ill, well] = troubles[trouble]
    Object.assign(this.host.machine.disk.faults, ill)
    return async () => void Object.assign(this.host.machine.disk.faults, well)
  }

  async hide(directory: string): Promise<() => Promise<void>> {
    const putBack = await this.copy(directory)
    await this.remove(directory)
    this.platform.files.makeDirectory(directory)
    return () => putBack(directory)
  }

  async copy(directory: string): Promise<(to: string) => Promise<void>> {
    const putBack = this.host.machine.disk.saveCopy(directory)
    return async (to) => putBack(to)
  }

  async remove(directory: string): Promise<void> {
    this.platform.files.removeTree(directory)
  }

  /** The first process serves the registry. */
  async #boot(): Promise<void> {
    const { files, network } = this.#kernel.boot().platform
    const request = async ({ url }: { readonly url: string }) => {
      const path = registryDirectory + url
      return files.exists(path)
        ? { status: 200, headers: {}, body: files.readBytes(path) }
        : { status: 404, headers: {} }
    }
    await network.listenHttp({
      address: { host: '127.0.0.1', port: 5000 },
      tls: undefined,
      handler: { request },
    })
  }
}
