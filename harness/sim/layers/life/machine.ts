/** A simulated machine, on which the real supervisor runs the real components. */
import { type ComponentClient, createApiClient } from '../../../../lib/client/index.ts'
import { defaultBasePort } from '../../../../cluster/host/ports.ts'
import { skediaCommandOf, withProgram } from '../../../../cluster/host/messages/hints.ts'
import { clusterIdentity } from '../../../../cluster/state/pki/identities.ts'
import { ChangeObserver } from '../../../../cluster/library/simulated/changes.ts'
import { isOfKind } from '../../../../lib/faults/active/fault-target.ts'
import { linksOf } from '../../../../lib/faults/links.ts'
import { messageOf } from '../../../../lib/platform/assert.ts'
import type { Address, TlsIdentity } from '../../../../lib/platform/network.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import type { CommandReply } from '../../../workloads/life/advice.ts'
import { runSimulatedCommand } from './host/commands.ts'
import { runSimulatedComponent, standIns } from './host/components.ts'
import { Host, type HostOptions } from './host/host.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { Life } from '../../../workloads/life/life.ts'
import {
  type ContainerShell,
  type DiskTrouble,
  type LifeMachine,
  type ProcessEntry,
  registryDirectory,
  userDirectory,
} from '../../../workloads/life/machine.ts'
import { LifeViolation } from '../../../workloads/life/observer.ts'
import { realComponents } from './components.ts'
import { SimKernel } from './kernel.ts'

const troubles = {
  'full-disk': [{ freeBytes: 0 }, { freeBytes: undefined }],
  'no-inodes': [{ lacksInodes: true }, { lacksInodes: false }],
  'read-only-disk': [{ isReadOnly: true }, { isReadOnly: false }],
} as const

const commandMaxMs = 15 * 60_000

interface Options extends Pick<HostOptions, 'lan' | 'address' | 'onStep' | 'onChange'> {
  readonly life: Life<SimLifeMachine>
}

export class SimLifeMachine implements LifeMachine {
  readonly root = ''
  readonly quotaBytes = 6_000_000
  /** The header of a 64-bit ELF file without program headers. */
  readonly busybox = Uint8Array.from({ length: 2000 }, (_, at) => [0x7f, 0x45, 0x4c, 0x46, 2, 1][at] ?? 0)
  /**
   * The observer's platform. Its connections reach the machine's loopback, and outlast the machine's reboots.
   */
  readonly platform: Platform
  readonly host: Host
  readonly #simulation: Simulation
  readonly #life: Options['life']
  readonly #kernel: SimKernel
  #client: { readonly api: ComponentClient; readonly credentials: string } | undefined

  constructor(simulation: Simulation, { life, ...options }: Options) {
    const { world, outside } = simulation
    const kernel = new SimKernel(world, options.address, () => this.host)
    const hasPods = !life.observer.site.withStore
    const starters = hasPods
      ? realComponents(kernel, this.quotaBytes, new ChangeObserver(world.loop, ['n1', 'n2', 'n3']))
      : standIns(life.ledger)
    const run: HostOptions['run'] = (_, process, args) => runSimulatedComponent(process, args, starters)
    const apiserverFor = () => this.#apiserver()
    this.host = new Host({ ...options, world, kernel, run, apiserverFor })
    this.#simulation = simulation
    this.#life = life
    this.#kernel = kernel
    const { files } = kernel
    this.platform = {
      ...outside,
      files,
      network: options.lan.view(outside.network, options.address, apiserverFor),
    }
    for (const directory of [registryDirectory, userDirectory]) files.makeDirectory(directory)
    if (hasPods) this.provide('/usr/bin/busybox', this.busybox)
    simulation.background('crash', this.#boot())
  }

  get address(): string {
    return this.host.address
  }

  get dir(): string {
    return this.host.directory
  }

  set dir(directory: string) {
    this.host.directory = directory
  }

  skedia(...args: readonly string[]): Promise<CommandReply> {
    const simulation = this.#simulation
    const { address } = this
    const log = (text: string) => simulation.world.log(address, 'command', text)
    if (args[0] !== 'status') log(`skedia ${args.join(' ').slice(0, 80)}`)
    const deadline = simulation.outside.clock.setTimer(commandMaxMs, () =>
      simulation.violate('liveness', `skedia ${args[0]} on ${address} does not end`),
    )
    const outcome = runSimulatedCommand(this.host, args, {
      onNote: (note) => {
        log(note)
        simulation.background('crash', this.#life.operator.repair(address, note.split(' · ')[1] ?? ''))
      },
      onConfirmed: (waiver) => (this.#life.ledger.waiver = waiver),
    })
    // A bug fails the run even if the caller tries again.
    outcome.catch((error: Error) => simulation.violate('crash', error.stack ?? messageOf(error)))
    return outcome.finally(() => deadline.cancel()).then((result) => this.#requirePasteable(result))
  }

  api(tls: TlsIdentity = clusterIdentity(this.platform.files, this.dir, 'admin')): ComponentClient {
    const credentials = tls.certificate + tls.certificateAuthority
    if (this.#client?.credentials === credentials) return this.#client.api
    const api = createApiClient(this.platform, {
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

  processes(): readonly ProcessEntry[] {
    return this.host.processes().map((one) => ({ ...one, isPaused: this.host.isPaused(one.pid) }))
  }

  isStopped(pid: number): boolean {
    return this.host.isPaused(pid)
  }

  mountPoints(): readonly string[] {
    return [...this.#kernel.mounts.table.keys()]
  }

  provide(path: string, content: Uint8Array): void {
    this.#onSystemDisk(() => this.platform.files.write(path, content, { isDurable: true }))
  }

  isolate(): () => Promise<void> {
    const { links } = this.#simulation.world.network
    const hosts = this.#life.observer.site.machines.map(({ host }) => host.machine.name)
    const fault = { kind: 'isolate', direction: 'both', target: this.host.machine.name } as const
    for (const link of linksOf(fault, { members: [], hosts })) links.cut(...link)
    return async () => links.healAll()
  }

  block(from: string, port: number): () => Promise<void> {
    const rule = { from, port }
    this.host.firewall.add(rule)
    return async () => {
      this.host.firewall.delete(rule)
    }
  }

  /** `name` can also be a pid, which tells the two supervisors of an upgrade apart. */
  async signal(name: string, signal: string): Promise<void> {
    for (const process of this.host.processes())
      if (process.name === name || `${process.pid}` === name) this.host.signal(process.pid, signal)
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
    return async () => {
      Object.assign(this.host.machine.disk.faults, well)
    }
  }

  async makeReadOnly(directory: string): Promise<() => Promise<void>> {
    this.#kernel.mounts.readOnly = directory
    return async () => (this.#kernel.mounts.readOnly = undefined)
  }

  async hide(directory: string): Promise<() => Promise<void>> {
    const putBack = await this.copy(directory)
    await this.remove(directory)
    this.platform.files.makeDirectory(directory)
    // Sync, so that a power cut does not undo the removal of the directory's contents.
    this.host.machine.disk.syncAll()
    return () => putBack(directory)
  }

  async copy(directory: string): Promise<(to: string) => Promise<void>> {
    const putBack = this.host.machine.disk.saveCopy(directory)
    return async (to) => putBack(to)
  }

  async remove(directory: string): Promise<void> {
    this.platform.files.removeTree(directory)
  }

  /**
   * Checks that advice can be pasted by a user who typed `npx skedia`, and whose cluster is not the default
   * one. @throws LifeViolation
   */
  #requirePasteable(outcome: CommandReply): CommandReply {
    const program = skediaCommandOf(this.host.shell, this.platform.files)
    for (const { command } of outcome.advice.flat()) {
      const printed = withProgram(command, program)
      if (/skedia (?!ls|doctor|join|.*--help)/.test(printed) && !/npx skedia .*--(dir|name) /.test(printed))
        throw new LifeViolation('the advice works', `this cannot be pasted: ${printed}`)
    }
    return outcome
  }

  /** Runs `write` with the disk's faults lifted, as if it wrote to a separate, healthy system disk. */
  #onSystemDisk<T>(write: () => T): T {
    const { faults } = this.host.machine.disk
    const before = { ...faults }
    Object.assign(faults, ...Object.values(troubles).map(([, well]) => well))
    const result = write()
    Object.assign(faults, before)
    return result
  }

  /** The apiserver that the load balancer would choose: one on this machine, or else any. */
  #apiserver(): Address {
    const { observer } = this.#life
    for (const machine of [this, ...observer.site.machines]) {
      const running = machine
        .processes()
        .find(({ name, isPaused }) => isOfKind(name, 'apiserver') && !isPaused)
      if (running === undefined) continue
      const host = observer.definitionOf(machine)?.machine?.address
      return { host: host ?? '127.0.0.1', port: defaultBasePort + (host ? 1 : Number(running.name.slice(1))) }
    }
    return { host: '127.0.0.1', port: defaultBasePort + 1 }
  }

  /** Boots the kernel. Its first process serves the image registry. */
  async #boot(): Promise<void> {
    const { files, network } = this.#onSystemDisk(() => this.#kernel.boot()).platform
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
