/** What `Nemesis` injects faults into: a cluster, bare store members or a simulation. */
import type { ProcessOrRole, Trigger, UntimedFault } from './fault.ts'
import type { WitnessReport } from './witness.ts'

export interface InjectionTarget {
  /** The processes that a name or role stands for at this moment. There may be none. */
  resolve(name: ProcessOrRole): Promise<readonly string[]>
  /**
   * Applies a fault whose roles have been resolved. Faults may overlap.
   * @returns undefined if there is nothing to act on, as for a pause of a process that is down
   * @throws UnsupportedFault if this target can never apply it
   */
  inject(fault: UntimedFault): Promise<Undo | undefined>
  /** Resolves with the process in which `trigger` next fires. Only a simulation can see that. */
  untilTrigger?(trigger: Trigger): Promise<string>
}

/**
 * Removes one fault, and is called once. It resolves with evidence that the fault took effect, such as
 * `41 frames lost`, if there is any.
 */
export interface Undo {
  (): Promise<string | void>
  /** Set if the target watches the fault itself. `endMs` and `witness` are final after the call. */
  readonly observed?: {
    readonly startMs: number
    readonly endMs: number
    readonly witness?: WitnessReport | undefined
  }
}

export class UnsupportedFault extends RangeError {
  readonly code = 'E_UNSUPPORTED_FAULT'

  /** `subject` names the target, such as `the simulation`. */
  constructor(subject: string, { kind, target }: UntimedFault) {
    super(`${subject} cannot apply the fault ${kind} to ${target}`)
  }
}
