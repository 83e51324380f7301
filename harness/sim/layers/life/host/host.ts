/**
 * A simulated machine with a process table, on which the supervisor's own code starts, signals and watches
 * processes.
 */
import type { ClusterPlatform } from '../../../../../cluster/host/cluster-platform.ts'
import type { Shell } from '../../../../../cluster/host/shell.ts'
import { isMember } from '../../../../../lib/faults/active/fault-target.ts'
import { codeOf, messageOf } from '../../../../../lib/platform/assert.ts'
import type { Files } from '../../../../../lib/platform/files.ts'
import type { Log } from '../../../../../lib/platform/log.ts'
import { isDefined } from '../../../../../lib/platform/narrowing.ts'
import type { Address } from '../../../../../lib/platform/network.ts'
import {
  type ChildProcess,
  ProcessError,
  type Processes,
  type ProcessExit,
  type SpawnOptions,
} from '../../../../../lib/platform/processes.ts'
import type { SimMachine, SimProcess, SimWorld } from '../../../../../lib/platform/sim/index.ts'
import { simX509 } from './certificates.ts'
import { fileBackendHost } from './file-backend.ts'
import { behindFirewall, type FirewallRule } from './firewall.ts'
import type { SimLan } from './lan.ts'
import { watchedDisk, watchedFiles } from './watched-disk.ts'
import { nodeNetwork } from './node-network.ts'
import { CliError } from '../../../../../lib/component/cli-error.ts'

export interface SimHostProcess {
  readonly pid: number
  readonly startTicks: number
  /** `supervisor`, `cli`, or a name such as `m1`. */
  readonly name: string
  readonly platform: ClusterPlatform
  readonly exited: Promise<ProcessExit>
  /** Handles SIGTERM. */
  onTerminate: () => void
  end(code: number): void
}

/** Mounts and helper programs, for a machine that runs containers. */
export interface Kernel {
  /** The files as a process sees them, given its view of the disk. */
  filesOf(disk: Files, owner: SimProcess): Files
  isReadOnly(path: string): boolean
  /** Returns undefined for a program that the kernel does not model. */
  run(
    caller: SimHostProcess,
    options: Parameters<Processes['run']>[0],
  ): ReturnType<Processes['run']> | undefined
}

export interface HostOptions {
  readonly kernel?: Kernel
  readonly world: SimWorld
  readonly lan: SimLan
  readonly address: string
  /** Runs a component's command line in its process. */
  readonly run: (host: Host, process: SimHostProcess, args: readonly string[]) => Promise<void>
  readonly apiserverFor: (host: Host) => Address
  /** Called before a supervisor or command performs a step of an operation, or changes its disk. */
  readonly onStep: (process: SimHostProcess, host: Host, step: string) => void
  readonly onChange: (process: SimHostProcess, host: Host) => void
}

interface StartOptions {
  readonly parent?: number
  readonly label?: string | undefined
  /** The file that receives the process's warnings and errors. */
  readonly logFile?: string | undefined
  /** For a process in a node's network namespace: the machine's address there. */
  readonly bridge?: string | undefined
}

interface Entry {
  readonly sim: SimProcess
  readonly process: SimHostProcess
  readonly parent: number | undefined
  readonly label: string | undefined
  readonly exit: PromiseWithResolvers<ProcessExit>
}

/** Unwinds the stack of a process that the simulation killed in the middle of an event. */
class Killed extends Error {}

const spawnMs = 30
const roomyBytes = 2 ** 34

/** The files that the supervisor's checks require outside the cluster's directory. */
const systemFiles = [
  '/proc/sys/net/ipv4/ip_forward',
  '/proc/sys/net/bridge/bridge-nf-call-iptables',
  '/skedia/dist/descriptions.json',
  '/sys/fs/cgroup/cgroup.controllers',
  '/usr/lib/cni/bridge',
  '/usr/lib/cni/host-local',
  ...'runc ip nft nsenter unshare mount umount perl tar'.split(' ').map((name) => `/usr/bin/${name}`),
]

export function installSystem(files: Files): void {
  files.makeDirectory('/backups')
  for (const path of systemFiles) {
    files.makeDirectory(path.slice(0, path.lastIndexOf('/')))
    files.write(path, path.endsWith('.json') ? '{}' : '1', { isDurable: true })
  }
}

export class Host {
  readonly firewall = new Set<FirewallRule>()
  readonly machine: SimMachine
  readonly shell: Shell
  directory = '/state/cluster'
  readonly #options: HostOptions
  readonly #table = new Map<number, Entry>()
  #address: string
  #lastPid = 0
  #startCount = 0

  constructor(options: HostOptions) {
    this.#options = options
    this.#address = options.address
    // Name the machine after its first address, because a server sees that name as the source address of a
    // joining machine.
    this.machine = options.world.machine(options.address)
    options.lan.hosts.set(options.address, this.machine.name)
    installSystem(this.machine.files.view({ name: 'installer', isAlive: true, isPaused: false }))
    const output = { isTty: false, columns: () => 100, write: () => {} }
    this.shell = {
      ...{
        args: [],
        env: { XDG_STATE_HOME: '/state', npm_command: 'exec' },
        cwd: '/',
        uid: 0,
        platform: 'linux x64',
      },
      ...{
        nodePath: 'node',
        nodeVersion: '20',
        entry: 'skedia',
        program: 'skedia',
        root: '/skedia',
        stdout: output,
        stderr: output,
      },
      onSignal: () => () => {},
      exit: () => {
        throw new Error('a supervisor must not exit through its shell')
      },
    }
  }

  get address(): string {
    return this.#address
  }

  set address(address: string) {
    this.#options.lan.hosts.delete(this.#address)
    this.#options.lan.hosts.set(address, this.machine.name)
    this.#address = address
  }

  isPaused(pid: number): boolean {
    return this.#table.get(pid)?.sim.isPaused ?? false
  }

  processes(): readonly SimHostProcess[] {
    return [...this.#table.values()].map(({ process }) => process)
  }

  start(name: string, { parent, label, logFile, bridge }: StartOptions = {}): SimHostProcess {
    const { world, lan, apiserverFor, onChange, kernel } = this.#options
    // After a boot, hand out the same pids again, so that a pid recorded before the boot names another
    // process.
    if (this.#table.size === 0) this.#lastPid = 100
    const pid = ++this.#lastPid
    const exit = Promise.withResolvers<ProcessExit>()
    const onCrash = (error: unknown) => {
      if (error instanceof Killed) return
      // A member exits if its log cannot be written. Any other uncaught error is a bug.
      if (!/ENOSPC|EROFS|no space/.test(messageOf(error)) || !isMember(name))
        world.violate(`${sim.name}: ${error instanceof Error ? error.stack : messageOf(error)}`)
      process.end(70)
    }
    const sim = world.startProcess({ name: `${this.machine.name}/${name}`, machine: this.machine, onCrash })
    const beforeChange = (): void => {
      if (sim.isAlive) onChange(process, this)
      // The code of a killed process runs on until the end of the event, and must not change the disk.
      if (!sim.isAlive) throw new Killed(`${sim.name} is dead`)
    }
    const disk = watchedDisk(sim.platform.disk, beforeChange)
    const network = lan.view(sim.platform.network, this.machine.name, () => apiserverFor(this))
    const platform: ClusterPlatform = {
      ...sim.platform,
      disk,
      files: watchedFiles(kernel?.filesOf(sim.platform.files, sim) ?? sim.platform.files, beforeChange),
      network: bridge
        ? nodeNetwork(network, Number(name.slice(1)), bridge)
        : behindFirewall(network, name, this.firewall),
      processes: this.#processesOf(pid, sim, () => process),
      log: this.#logOf(sim, pid, logFile),
      x509: simX509(sim.platform),
      backendAt: (directory) => fileBackendHost({ clock: sim.platform.clock, disk }, directory),
      availableMemoryBytes: () => Number.POSITIVE_INFINITY,
      spaceAt: (path) => {
        const { freeBytes = roomyBytes, lacksInodes, isReadOnly } = this.machine.disk.faults
        return {
          freeBytes,
          freeInodes: lacksInodes ? 0 : undefined,
          isReadOnly: isReadOnly || kernel?.isReadOnly(path),
          device: 1,
        }
      },
    }
    const process: SimHostProcess = {
      ...{ pid, startTicks: ++this.#startCount, name, platform, exited: exit.promise },
      onTerminate: () => this.signal(pid, 'SIGKILL'),
      end: (code) => {
        if (this.#table.get(pid)?.process === process) this.#end(pid, { code, signal: undefined })
      },
    }
    this.#table.set(pid, { sim, process, parent, label, exit })
    return process
  }

  /** False if there is no such process. */
  signal(pid: number, signal: string): boolean {
    const { world } = this.#options
    const entry = this.#table.get(pid)
    if (entry === undefined) return false
    if (signal === 'SIGKILL') this.#end(pid, { code: undefined, signal })
    else if (signal === 'SIGSTOP') world.pause(entry.sim)
    else if (signal === 'SIGCONT') world.resume(entry.sim)
    else entry.process.platform.clock.setTimer(0, () => entry.process.onTerminate())
    return true
  }

  /** Cuts the power. The machine boots again at once, with no process. */
  cutPower(): void {
    const { world } = this.#options
    const entries = [...this.#table.values()]
    this.#table.clear()
    world.cutPower(this.machine)
    for (const { exit } of entries) exit.resolve({ code: undefined, signal: 'SIGKILL' })
  }

  #end(pid: number, outcome: ProcessExit): void {
    const entry = this.#table.get(pid)
    if (entry === undefined) return
    this.#table.delete(pid)
    this.#options.world.kill(entry.sim)
    entry.exit.resolve(outcome)
    // Each child exits when it notices that its standard input has closed. A paused child does not notice
    // yet.
    for (const { parent, process } of this.#table.values())
      if (parent === pid) process.platform.clock.setTimer(spawnMs, () => process.end(0))
  }

  #processesOf(pid: number, owner: SimProcess, self: () => SimHostProcess): Processes {
    return {
      pid,
      spawn: (options) =>
        owner.isAlive ? Promise.resolve(this.#spawn(pid, owner, options)) : new Promise(() => {}),
      run: async (options) => {
        const { command, args } = options
        const modelled = this.#options.kernel?.run(self(), options)
        if (modelled) return modelled
        if (command === 'ss' || args.includes('firewalld'))
          throw new ProcessError({ command, code: 'ENOENT' })
        const hasAddress = args.join(' ') === `-4 address show to ${this.#address}`
        return { code: 0, signal: undefined, stdout: hasAddress ? '2: eth0: <UP> mtu 1500' : '', stderr: '' }
      },
      find: (other) => {
        const found = this.#table.get(other)?.process
        return found && { startTicks: found.startTicks, state: this.isPaused(other) ? 'T' : 'S' }
      },
      listLabelled: () =>
        [...this.#table].map(([pid, { label }]) => (label ? { pid, label } : undefined)).filter(isDefined),
      // Each process leads a process group of its own, so a negative pid names only that process.
      kill: (other, signal) => owner.isAlive && this.signal(Math.abs(other), signal),
    }
  }

  #spawn(parent: number, owner: SimProcess, { command, args, output, label }: SpawnOptions): ChildProcess {
    const logFile = typeof output === 'object' ? output.file : undefined
    const bridge = command === 'nsenter' ? /--dns-relay=(\S+)/.exec(args.join(' '))?.[1] : undefined
    const child = this.start(/(\w+)\.log$/.exec(logFile ?? '')?.[1] ?? 'child', {
      parent,
      label,
      logFile,
      bridge,
    })
    child.platform.clock.setTimer(spawnMs, () =>
      this.#options
        .run(this, child, args.slice(args.indexOf(this.shell.entry) + 1))
        .catch((error: unknown) => {
          // A `CliError` means that the component has refused the supervisor's command line. Any other error
          // is a bug.
          if (!(error instanceof CliError))
            return child.platform.fatal(error instanceof Error ? error : new Error(messageOf(error)))
          child.platform.log.error(error.message, { found: error.found, causeCode: codeOf(error.cause) })
          child.end(error.exitCode)
        }),
    )
    const exited = child.exited.then(
      (exit) => new Promise<ProcessExit>((resolve) => owner.platform.clock.setTimer(0, () => resolve(exit))),
    )
    return {
      pid: child.pid,
      exited,
      kill: (signal) => owner.isAlive && this.signal(child.pid, signal),
      onLine: () => {},
    }
  }

  #logOf(sim: SimProcess, pid: number, logFile: string | undefined): Log {
    const { files } = sim.platform
    const { faults } = this.machine.disk
    const level =
      (name: 'info' | 'warn' | 'error'): Log['info'] =>
      (msg, fields) => {
        const process = this.#table.get(pid)?.process
        if (process === undefined) return
        if (name !== 'info' || logFile === undefined) sim.platform.log[name](msg, fields)
        if (msg === 'step')
          this.#options.onStep(process, this, `${fields?.['operation']}: ${fields?.['step']}`)
        const isWritable = faults.freeBytes === undefined && !faults.isReadOnly && !faults.lacksInodes
        if (logFile && name !== 'info' && isWritable)
          files.write(logFile, `${JSON.stringify({ level: name, msg, pid, ...fields })}\n`, { append: true })
      }
    const log: Log = {
      child: () => log,
      debug: () => {},
      info: level('info'),
      warn: level('warn'),
      error: level('error'),
    }
    return log
  }
}
