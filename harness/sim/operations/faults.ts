/**
 * One fault, which hits a machine at a chosen step of an operation, or between two of that step's disk
 * changes.
 */
import { describeUntimed, type FaultKind, type UntimedFault } from '../../../faults/fault.ts'
import { sometimes } from '../../../platform/coverage.ts'
import { pick, type Random } from '../../../platform/random.ts'
import type { SimWorld } from '../../../platform/sim/index.ts'
import type { Host, HostProcess } from './host.ts'

/** `trigger` is the machine whose step has begun, and `members` stands for all machines. */
const faults = [
  { kind: 'kill', target: 'trigger' },
  { kind: 'power-cut', target: 'trigger' },
  { kind: 'power-cut', target: 'members' },
  { kind: 'full-disk', target: 'trigger' },
  { kind: 'isolate', direction: 'both', target: 'trigger' },
  { kind: 'pause', target: 'trigger' },
] as const satisfies readonly UntimedFault[]

export class StepFault {
  readonly #world: SimWorld
  readonly #hosts: () => readonly Host[]
  readonly #fault: (typeof faults)[number]
  #stepsLeft: number
  #changesLeft: number
  /** The process whose step has begun. */
  #victim: HostProcess | undefined
  #state: 'armed' | 'active' | 'ended' = 'armed'

  /** `steps` is about how many the operation has. Without a `kind`, any is chosen. */
  constructor(
    world: SimWorld,
    hosts: () => readonly Host[],
    {
      random,
      steps,
      kind,
    }: { readonly random: Random; readonly steps: number; readonly kind: FaultKind | undefined },
  ) {
    this.#world = world
    this.#hosts = hosts
    this.#fault = faults.find((fault) => fault.kind === kind) ?? pick(random, faults)
    this.#stepsLeft = 1 + random.int(steps)
    this.#changesLeft = pick(random, [0, 1, 1, 2, 3, 1 + random.int(12)])
  }

  get isActive(): boolean {
    return this.#state === 'active'
  }

  onStep(process: HostProcess, host: Host): void {
    if (this.#victim === process || (--this.#stepsLeft === 0 && this.#changesLeft === 0))
      this.#inject(process, host)
    else if (this.#stepsLeft === 0) this.#victim = process
  }

  onChange(process: HostProcess, host: Host): void {
    if (this.#victim === process && --this.#changesLeft === 0) this.#inject(process, host)
  }

  /** Ends isolations and pauses. A disk stays full until the operator is advised to look at it. */
  end(): void {
    this.#state = 'ended'
    this.#world.network.links.healAll()
    for (const host of this.#hosts()) for (const { pid } of host.processes()) host.signal(pid, 'SIGCONT')
  }

  #inject(process: HostProcess, host: Host): void {
    if (this.#state !== 'armed') return
    this.#state = 'active'
    this.#world.log('world', 'fault', `${describeUntimed(this.#fault)} at ${host.address}`)
    sometimes(
      'operations: a fault occurs inside a step',
      this.#victim !== undefined && this.#changesLeft === 0,
    )
    switch (this.#fault.kind) {
      case 'kill':
        return void host.signal(process.pid, 'SIGKILL')
      case 'power-cut':
        return (this.#fault.target === 'members' ? this.#hosts() : [host]).forEach((each) => each.cutPower())
      case 'full-disk':
        host.machine.disk.faults.freeBytes = 0
        return
      case 'isolate':
        return isolate(this.#world, host, this.#hosts())
      case 'pause':
        // Every wait of the operation then times out.
        for (const { name, pid } of host.processes()) if (/^[ma]\d/.test(name)) host.signal(pid, 'SIGSTOP')
    }
  }
}

export function isolate({ network }: SimWorld, host: Host, hosts: readonly Host[]): void {
  for (const { machine } of hosts.filter((other) => other !== host)) {
    network.links.cut(host.machine.name, machine.name)
    network.links.cut(machine.name, host.machine.name)
  }
}
