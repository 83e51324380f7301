/** What the search knows about a history and its model. States are numbers, so any model fits. */
import type { Interval, Timed } from '../../history/model-operation.ts'

export interface CandidateOperation extends Interval {
  /** Its index in the list from which the space was made. */
  readonly index: number
  /** Operations of one kind have the same effect and legality in every state. */
  readonly kind: number
  /** The operation changes no state in which it is legal. */
  readonly isReadOnly: boolean
  /** The operation takes effect before its `returnMs`, or never. */
  readonly isOptional: boolean
}

export const illegal = -1

export interface SearchSpace {
  readonly candidates: readonly CandidateOperation[]
  /**
   * The next state, or `illegal`. The initial state is 0, and equal states have the same number.
   * @param dueMs the first return of an operation that is not in the order yet
   */
  step(state: number, candidate: CandidateOperation, dueMs: number): number
  /** False if every pending operation is illegal in this state, which saves trying them. */
  admitsPending?(state: number): boolean
  /** An estimate of the memory that the states take. */
  bytes(): number
}

/** The space of a user's history. */
export interface HistorySpace extends SearchSpace {
  /** By the index of a candidate. */
  readonly operations: readonly Timed[]
  /** Turns a complete order of the candidates into one of the history. */
  orderOf(placed: readonly Placed[]): readonly Timed[]
}

/** An operation in an order, and the state after it. */
export interface Placed {
  readonly index: number
  readonly state: number
}
