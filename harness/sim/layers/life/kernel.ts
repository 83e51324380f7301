/** The kernel of a simulated machine: what a node needs besides its disk and its network. */
import type { LinuxKernel } from '../../../../kubelet/host/linux-node-host.ts'
import { createFakeNodeHost } from '../../../../kubelet/index.ts'
import { messageOf } from '../../../../lib/platform/assert.ts'
import { sleep } from '../../../../lib/platform/clock.ts'
import type { Files } from '../../../../lib/platform/files.ts'
import { ProcessError, type ProcessResult } from '../../../../lib/platform/processes.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimProcess, SimWorld } from '../../../../lib/platform/sim/index.ts'
import { type Host, type SimHostProcess, installSystem, type Kernel } from './host/host.ts'
import { cgroupMount, SimContainers } from './containers.ts'
import { Mounts } from './mounts.ts'
import { type ProgramCall, programModels, type System } from './programs.ts'

/** How long a program runs. It is long enough for an event to come between the steps of a pod's start. */
const programMs = [1, 3, 10, 30, 80] as const

export class SimKernel implements Kernel {
  readonly mounts: Mounts
  readonly containers: SimContainers
  readonly #host: () => Host
  readonly #random: Random
  readonly #owner = { name: 'kernel', isAlive: true, isPaused: false }
  /**
   * The process that owns the timers of helper programs, because a program keeps running if its caller is
   * killed.
   */
  #init: SimHostProcess | undefined

  constructor(world: SimWorld, name: string, host: () => Host) {
    this.#host = host
    this.#random = world.random.fork('kernel')
    this.mounts = new Mounts(world.machine(`memory of ${name}`))
    this.containers = new SimContainers(host, this.mounts)
  }

  /** The machine's files as root sees them. */
  get files(): Files {
    return this.mounts.view(this.#host().machine.files.view(this.#owner), this.#owner)
  }

  /** Call this only when no process is running. Returns the first process of the new boot. */
  boot(): SimHostProcess {
    this.mounts.clear()
    this.containers.clear()
    const { files } = this
    installSystem(files)
    for (const directory of ['/proc/self/ns', '/proc/sys/kernel']) files.makeDirectory(directory)
    files.symlink('pid:[1]', '/proc/self/ns/pid')
    files.write('/proc/self/status', 'CapEff: 000001ffffffffff\n')
    files.write('/proc/self/oom_score_adj', '0')
    files.write('/proc/sys/kernel/osrelease', '6.1.0')
    this.#init = this.#host().start('init')
    return this.#init
  }

  isReadOnly(path: string): boolean {
    return path === this.mounts.readOnly
  }

  filesOf(disk: Files, owner: SimProcess): Files {
    return this.mounts.view(disk, owner)
  }

  run(caller: SimHostProcess, call: ProgramCall): Promise<ProcessResult> | undefined {
    const model = programModels[call.command]
    const init = this.#init
    if (model === undefined || init === undefined) return undefined
    const { mounts, containers, files } = this
    const { clock, crypto } = init.platform
    const system: System = {
      files,
      mounts,
      containers,
      crypto,
      disk: this.#host().machine.disk,
      owner: this.#owner,
    }
    const run = async (): Promise<ProcessResult> => {
      await sleep(clock, pick(this.#random, programMs))
      const result = await Promise.resolve()
        .then(() => model(system, call))
        .then(
          (stdout) => ({ code: 0, signal: undefined, stdout: stdout ?? '', stderr: '' }),
          (error: unknown) => ({ code: 1, signal: undefined, stdout: '', stderr: messageOf(error) }),
        )
      await sleep(caller.platform.clock, pick(this.#random, programMs))
      if (result.code === 0 || call.allowFailure) return result
      throw new ProcessError({ command: call.command, code: 'EXIT', result })
    }
    return run()
  }

  /** The kernel interface that `createLinuxNodeHost` needs. */
  linuxFor({ platform }: SimHostProcess): LinuxKernel {
    const { files } = platform
    const { faults } = this.#host().machine.disk
    const idle = createFakeNodeHost(platform, {
      podCidr: '',
      usage: () => ({
        ...(faults.freeBytes === undefined ? {} : { diskAvailableBytes: faults.freeBytes }),
        ...(faults.lacksInodes ? { filesAvailable: 0 } : {}),
      }),
    })
    return {
      isOnOverlayfs: () => false,
      facts: () => idle.facts(),
      usage: () => idle.usage(),
      cgroups: {
        ...{
          version: 2,
          missing: [],
          has: () => true,
          oomKills: () => 0,
          usage: () => undefined,
          join: () => {},
        },
        set: (path) => files.makeDirectory(cgroupMount + path),
        remove: (path) => files.removeTree(cgroupMount + path),
      },
    }
  }
}
