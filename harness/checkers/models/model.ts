/** The interface of a sequential model. `init` and `step` define it, and the rest makes its check faster. */
import type { ValidOperation, Timed } from '../../history/model-operation.ts'
import type { Budget } from '../engine/budget.ts'
import type { HistorySpace } from '../engine/space.ts'

/** How one copy of the object behaves when it serves one operation at a time. */
export interface Model<State, Input, Output> {
  /** Without `stateKey`, a state consists of primitives, arrays, plain objects, Maps and Sets. */
  init(): State
  /**
   * Returns whether `output` is a legal response to `input` in `state`, and the state afterwards. It depends
   * only on the contents of its arguments, and must not change them. `output` is undefined for an operation
   * that never returned.
   */
  step(state: State, input: Input, output: Output | undefined): readonly [isLegal: boolean, next: State]
  /**
   * States are equal if their keys have the same structure, in which the order of fields and of the entries
   * of Sets and Maps does not count. Without this function, that order counts.
   */
  stateKey?(state: State): unknown
  /** Whether the operation changes no state in which it is legal. */
  isReadOnly?(input: Input, output: Output | undefined): boolean
  /** Decides the operations of one key without a search, or returns undefined to leave them to the search. */
  decide?(operations: readonly ValidOperation<Input, Output>[], initial: State): Decision | undefined
}

/** A valid order, which the checker verifies, or a conflict. */
export type Decision = { readonly order: readonly Timed[] } | Conflict

export interface Conflict {
  /** No valid order has all the completed operations of this list, whichever other operations it has. */
  readonly conflict: readonly Timed[]
  readonly reason: string
}

/** What the models of the catalogue have in addition. They never see a pending read-only operation. */
export interface CatalogModel<State, Input, Output> extends Model<State, Input, Output> {
  /** The types of input, with the other fields that each must have. */
  readonly inputFields: Readonly<Record<string, readonly string[]>>
  /** Set if the model takes an initial value. */
  readonly initial?: unknown
  /** What the user of a history file must know about the model, in sentences. */
  readonly remark?: string
  /** Whether a history in which no operation returned holds. Otherwise such a history is inconclusive. */
  readonly holdsVacuously?: boolean
  /** Completes the sentence "operation 3 …" if the operation is invalid in another way. */
  problemOf?(operation: ValidOperation<Input, Output>): string | undefined
  /** The memory that `decide` needs for the parts of one operation, if its input can have any size. */
  decisionBytes?(input: Input): number
  /** Like `step` on one new object, so that verifying an order copies no large state. */
  instance?(): (input: Input, output: Output | undefined) => boolean
  /**
   * The state that an operation leaves if it takes effect, where that does not depend on the state before it.
   * Otherwise undefined. `windows.ts` needs this function.
   */
  stateAfter?(input: Input, output: Output | undefined): State | undefined
  /** Divides the operations of one key into groups that do not affect each other. */
  split?(
    operations: readonly ValidOperation<Input, Output>[],
  ): Iterable<readonly ValidOperation<Input, Output>[]>
  /**
   * An easier problem that has an order exactly if the given operations have one, with the same ids. If the
   * easier problem keeps the list of operations, its model must accept the same sequences of them.
   */
  simplify?(operations: readonly ValidOperation<Input, Output>[], budget: Budget): ModelProblem | HistorySpace
}

export type AnyModel = Model<unknown, unknown, unknown>

export interface ModelProblem<State = unknown, Input = unknown> {
  readonly model: Model<State, Input, unknown>
  readonly operations: readonly (ValidOperation<Input> & {
    /**
     * An optional operation takes effect in its interval, or never. It is left out if its `returnMs` is
     * before its `callMs`.
     */
    readonly isOptional?: boolean
    /** Equal for equal inputs and outputs, which saves comparing those. */
    readonly kind?: string
  })[]
}

export function conflictOf(reason: string, operations: readonly (Timed | undefined)[]): Conflict {
  return { reason, conflict: operations.filter((operation) => operation !== undefined) }
}
