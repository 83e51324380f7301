/**
 * Plugin state for one scheduling cycle. Each plugin creates its own typed `StateSlot`, which other plugins
 * cannot access. Preemption runs its simulations on a clone.
 */

/** Tracks which slots were written. The slots store the values. */
export class CycleState {
  /** Set if binding may block for minutes, as for provisioning. It then does not count in `bindingsMax`. */
  waitsForOthers = false
  /** Set by `confirm` if the cycle must be repeated with current caches. */
  wantsConfirmation = false
  readonly #decision: AbortController | undefined
  readonly #slots = new Set<{ copy(from: CycleState, to: CycleState): void }>()

  /**
   * `decision` is passed only to a cycle that runs immediately after the caches were brought up to date.
   * `confirm` returns it.
   */
  constructor(decision?: AbortController) {
    this.#decision = decision
  }

  /**
   * A plugin must call this before an irreversible action, and send the action's requests with the returned
   * signal. If it returns undefined, the plugin must not act: the scheduler brings its caches up to date and
   * runs the cycle again.
   */
  confirm(): AbortController | undefined {
    this.wantsConfirmation = this.#decision === undefined
    return this.#decision
  }

  /** Called by a slot when it is first written. */
  note(slot: { copy(from: CycleState, to: CycleState): void }): void {
    this.#slots.add(slot)
  }

  /** An independent copy: changes of one are not seen by the other. */
  clone(): CycleState {
    const copy = new CycleState()
    for (const slot of this.#slots) slot.copy(this, copy)
    return copy
  }
}

/** A plugin's typed entry in a CycleState. */
export class StateSlot<T extends object> {
  readonly #values = new WeakMap<CycleState, T>()
  readonly #cloneValue: (value: T) => T

  /** `cloneValue` must copy mutable values. By default, clones share the value. */
  constructor(cloneValue: (value: T) => T = (value) => value) {
    this.#cloneValue = cloneValue
  }

  read(state: CycleState): T | undefined {
    return this.#values.get(state)
  }

  write(state: CycleState, value: T): void {
    this.#values.set(state, value)
    state.note(this)
  }

  copy(from: CycleState, to: CycleState): void {
    const value = this.#values.get(from)
    if (value !== undefined) this.write(to, this.#cloneValue(value))
  }
}
