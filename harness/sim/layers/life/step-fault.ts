/**
 * One fault, which hits a machine at a chosen step of an operation, or between two of that step's disk
 * changes.
 */
import { isOfKind } from '../../../../lib/faults/active/fault-target.ts'
import { describeUntimed, type FaultKind, type UntimedFault } from '../../../../lib/faults/fault.ts'
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimHostProcess } from './host/host.ts'
import type { Life } from '../../../workloads/life/life.ts'
import type { SimLifeMachine } from './machine.ts'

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
  /** For each step that began before the fault, the machine that performed it. */
  readonly steps: SimLifeMachine[] = []
  isActive = false
  readonly #life: Life<SimLifeMachine>
  readonly #fault: (typeof faults)[number]
  #stepsLeft: number
  #changesLeft: number
  /** The process whose step has begun. */
  #victim: SimHostProcess | undefined
  readonly #isArmed: boolean

  /** `steps` is about how many steps the operation has. Without a `kind`, a random one is chosen. */
  constructor(life: Life<SimLifeMachine>, random: Random, steps: number, kind: FaultKind | undefined) {
    this.#life = life
    this.#fault = faults.find((fault) => fault.kind === kind) ?? pick(random, faults)
    this.#stepsLeft = 1 + random.int(steps)
    this.#changesLeft = pick(random, [0, 1, 1, 2, 3, 1 + random.int(12)])
    this.#isArmed = random.int(6) > 0
  }

  onStep(process: SimHostProcess, machine: SimLifeMachine): void {
    if (!this.isActive) this.steps.push(machine)
    if (this.#victim === process || (--this.#stepsLeft === 0 && this.#changesLeft === 0))
      this.#inject(process, machine)
    else if (this.#stepsLeft === 0) this.#victim = process
  }

  onChange(process: SimHostProcess, machine: SimLifeMachine): void {
    if (this.#victim === process && --this.#changesLeft === 0) this.#inject(process, machine)
  }

  /**
   * Injects the fault synchronously. The calls of `suffer` are not awaited, but a simulated machine applies
   * the fault before the first `await` in `suffer`.
   */
  #inject({ pid }: SimHostProcess, machine: SimLifeMachine): void {
    if (this.isActive || !this.#isArmed) return
    const fault = this.#fault
    const { observer, operator, log } = this.#life
    this.isActive = true
    log(`${describeUntimed(fault)} at ${machine.address}`)
    sometimes(
      'operations: a fault occurs inside a step',
      this.#victim !== undefined && this.#changesLeft === 0,
    )
    // A pause hits the members and apiservers, so that every wait of the operation times out.
    const servers = machine.host
      .processes()
      .filter(({ name }) => isOfKind(name, 'store', 'apiserver'))
      .map(({ name }) => name)
    const hitMachines = fault.target === 'members' ? observer.site.machines : [machine]
    const hitProcesses = fault.kind === 'pause' ? servers : [`${pid}`]
    for (const each of hitMachines)
      for (const target of hitProcesses) void operator.suffer(each, { ...fault, target })
  }
}
