/**
 * The runner of faults, named after Jepsen's. It resolves roles, injects faults into an `InjectionTarget`,
 * removes them again and keeps a record. It uses only the clock that it is given, so it runs in virtual and
 * in real time.
 */
import { type Clock, sleep } from '../platform/clock.ts'
import type { Fault, Injection, Schedule, UntimedFault } from './fault.ts'
import { type InjectionTarget, type Undo, UnsupportedFault } from './target.ts'
import { mergedReport } from './witness.ts'

export interface NemesisOptions {
  readonly clock: Clock
  readonly target: InjectionTarget
  /** Ends the active faults of a schedule, and skips the rest. */
  readonly signal?: AbortSignal
  /** Called when a fault begins and when it has ended, even if it hit no process. */
  readonly onChange?: (change: 'begins' | 'ends', injection: Injection) => void
  /** Receives the error of a scheduled fault, and the schedule goes on. Without it, `run` rejects. */
  readonly onError?: (error: unknown, fault: Fault) => void
}

export type Pace =
  /** Each fault begins exactly on time, unless it waits for a trigger. None begins or lasts after `endMs`. */
  | { readonly endMs: number }
  /**
   * The schedule stretches on a slow machine, so that faults overlap only if they are scheduled to. A fault
   * that overlaps no other first waits for `untilRecovered`.
   */
  | { readonly untilRecovered: (next: Fault) => Promise<void> }

export class Nemesis {
  readonly #options: NemesisOptions
  readonly #injections: Injection[] = []

  constructor(options: NemesisOptions) {
    this.#options = options
  }

  /**
   * The faults that hit a process, in the order in which they began. The end time of an active fault is the
   * present.
   */
  get injections(): readonly Injection[] {
    const nowMs = this.#options.clock.monotonicMs()
    return this.#injections
      .filter(({ targets }) => targets.length > 0)
      .map((injection) => ({ ...injection, endMs: Math.min(injection.endMs, nowMs) }))
  }

  /**
   * Runs a schedule, and resolves when no fault is active any more. The times in `schedule` and `pace` count
   * from this call.
   */
  async run(schedule: Schedule, pace: Pace): Promise<void> {
    const { clock, target, signal } = this.#options
    const endMs = 'endMs' in pace ? clock.monotonicMs() + pace.endMs : Number.POSITIVE_INFINITY
    const played: { readonly fault: Fault; readonly ended: Promise<void> }[] = []
    const errors: unknown[] = []
    for (const fault of schedule) {
      if ('untilRecovered' in pace) {
        const earlier = played.filter((one) => one.fault.atMs + one.fault.durationMs <= fault.atMs)
        const due = this.#wait(fault.atMs - (played.at(-1)?.fault.atMs ?? 0))
        await Promise.all([due, ...earlier.map(({ ended }) => ended)])
        if (earlier.length === played.length && !signal?.aborted) await pace.untilRecovered(fault)
      }
      const ended = this.#play(fault, 'endMs' in pace ? fault.atMs : 0, endMs).catch((error: unknown) => {
        if (this.#options.onError) this.#options.onError(error, fault)
        else errors.push(error)
      })
      played.push({ fault, ended })
    }
    if ('endMs' in pace) await this.#wait(pace.endMs + 1)
    // A trigger may never fire, so the faults that wait for one are not awaited.
    await Promise.all(
      played.filter(({ fault }) => !(fault.when && target.untilTrigger)).map(({ ended }) => ended),
    )
    if (errors.length > 0) throw errors[0]
  }

  /** Begins the faults at one instant after `delayMs`. Each gets its whole duration, even if it is late. */
  async runTogether(delayMs: number, faults: Schedule): Promise<void> {
    await this.#wait(delayMs)
    if (this.#options.signal?.aborted) return
    const { end } = await this.#begin(faults)
    const durationsMs = [...new Set(faults.map(({ durationMs }) => durationMs))]
    const ends = durationsMs.map((ms) => this.#wait(ms).then(() => end((fault) => fault.durationMs === ms)))
    await Promise.all(ends).finally(() => Promise.allSettled(ends))
  }

  /** Keeps the faults active while `observe` runs, and passes it the processes that they hit, if any. */
  async during<T>(
    faults: readonly UntimedFault[],
    observe: (processes: readonly string[]) => Promise<T>,
  ): Promise<T> {
    const { end, processes } = await this.#begin(faults)
    try {
      return await observe(processes)
    } finally {
      await end()
    }
  }

  /** For faults that overlap without nesting. The caller must call `end` once. */
  begin(faults: readonly UntimedFault[]): Promise<{ readonly end: () => Promise<void> }> {
    return this.#begin(faults).then(({ end }) => ({ end: () => end() }))
  }

  async #play(fault: Fault, delayMs: number, endMs: number): Promise<void> {
    const { clock, target, signal } = this.#options
    await this.#wait(delayMs)
    if (fault.when && !target.untilTrigger) throw new UnsupportedFault('a target without triggers', fault)
    const cause = fault.when && (await target.untilTrigger?.(fault.when))
    const leftMs = endMs - clock.monotonicMs()
    if (leftMs <= 0 || signal?.aborted) return
    const { end } = await this.#begin([fault], cause)
    await this.#wait(Math.min(fault.durationMs, leftMs))
    await end()
  }

  /**
   * Resolves all roles before the first fault can change who has them. If one fault fails, none stays active.
   */
  async #begin(faults: readonly (UntimedFault & { readonly atMs?: number })[], cause?: string) {
    const { clock, target, onChange } = this.#options
    const resolved = await Promise.all(faults.map((fault) => this.#resolve(fault, cause)))
    const requestedMs = clock.monotonicMs()
    const errors: unknown[] = []
    const keepError = (error: unknown): undefined => {
      errors.push(error)
    }
    const begun = await Promise.all(
      faults.map(async (fault, index) => {
        const own = resolved[index] ?? []
        const undos = await Promise.all(own.map((each) => target.inject(each).catch(keepError)))
        const injection = {
          fault: { ...fault, atMs: fault.atMs ?? Math.round(requestedMs), durationMs: fault.durationMs ?? 0 },
          targets: own.filter((_, at) => undos[at]).map((each) => each.target),
          startMs: observedIn(undos)?.startMs ?? clock.monotonicMs(),
          endMs: Number.POSITIVE_INFINITY,
        }
        this.#injections.push(injection)
        onChange?.('begins', injection)
        return { fault, injection, undos }
      }),
    )
    const end = async (isDue: (fault: UntimedFault) => boolean = () => true): Promise<void> => {
      await Promise.all(
        begun
          .filter(({ fault }) => isDue(fault))
          .map(async ({ fault, injection, undos }) => {
            const seen = await Promise.all(undos.map(async (undo) => undo?.().catch(keepError)))
            const endMs = Math.min(clock.monotonicMs(), observedIn(undos)?.endMs ?? Number.POSITIVE_INFINITY)
            const witness = mergedReport(undos.map((undo) => undo?.observed?.witness))
            Object.assign(injection, {
              ...(witness && { witness }),
              endMs,
              evidence: [...new Set(seen.filter(Boolean))].join(', ') || undefined,
            })
            injection.fault.durationMs = fault.durationMs ?? Math.round(endMs - injection.startMs)
            onChange?.('ends', injection)
          }),
      )
      if (errors.length > 0) throw errors[0]
    }
    if (errors.length > 0) await end()
    return { end, processes: begun.flatMap(({ injection }) => injection.targets) }
  }

  /** One copy of the fault for each process that its target stands for. */
  async #resolve(fault: UntimedFault, cause: string | undefined): Promise<readonly UntimedFault[]> {
    const resolve = async (name: string) =>
      this.#options.target.resolve(name === 'trigger' && cause ? cause : name)
    const names = await resolve(fault.target)
    if (fault.kind === 'split') {
      const resolveAll = async (group: readonly string[]) => [
        ...new Set((await Promise.all(group.map(resolve))).flat()),
      ]
      const [own, from] = await Promise.all([resolveAll(fault.with), resolveAll(fault.from)])
      const split = (target: string) => ({
        ...fault,
        target,
        with: own.filter((one) => one !== target),
        from,
      })
      return from.length === 0 ? [] : names.map(split)
    }
    if (!('to' in fault)) return names.map((target) => ({ ...fault, target }))
    const [to] = await resolve(fault.to)
    return to === undefined ? [] : names.map((target) => ({ ...fault, target, to }))
  }

  /** Returns early if the signal aborts. */
  #wait(delayMs: number): Promise<void> {
    return sleep(this.#options.clock, delayMs, this.#options.signal).catch(() => {})
  }
}

function observedIn(undos: readonly (Undo | undefined)[]): Undo['observed'] {
  return undos.find((undo) => undo?.observed)?.observed
}
