/** Presents a model to the search: numbers its states, and checks that it keeps its contract. */
import { defined, messageOf } from '../../lib/platform/assert.ts'
import { type ValidOperation, shortText } from '../history/model-operation.ts'
import { exactText, valueText } from '../history/values.ts'
import { type Budget, LimitReached } from './engine/budget.ts'
import { type CandidateOperation, type HistorySpace, illegal, type Placed } from './engine/space.ts'
import { TupleTable } from './engine/tuple-table.ts'
import type { AnyModel, ModelProblem } from './models/model.ts'

export class ModelSpace implements HistorySpace {
  readonly model: AnyModel
  readonly operations: readonly ValidOperation[]
  readonly candidates: readonly CandidateOperation[]
  /** By number. */
  readonly states: unknown[] = []
  readonly #budget: Budget
  /** A primitive state is its own key, and has no text. */
  readonly #texts: (string | undefined)[] = []
  readonly #byValue = new Map<unknown, number>()
  readonly #byText = new Map<unknown, number>()
  /** Making a text is slow, so the steps from states that have one are cached, by state and kind. */
  readonly #steps = new TupleTable(2)
  readonly #stepKey = new Int32Array(2)
  readonly #stepResults: number[] = []
  #stateBytes = 0

  constructor({ model, operations }: ModelProblem, budget: Budget) {
    this.model = model
    this.operations = operations
    this.#budget = budget
    const kinds = new Map<string | number, number>()
    const candidates = operations.map((operation, index) => {
      const { input, output, callMs, returnMs, isOptional = false } = operation
      budget.spend(10)
      const isReadOnly = model.isReadOnly?.(input, output) === true
      const text = operation.kind ?? kindText(input, output) ?? index
      const kind = kinds.get(text) ?? index
      if (kind === index) kinds.set(text, kind)
      return { index, kind, callMs, returnMs, isReadOnly, isOptional }
    })
    this.candidates = candidates.filter(({ callMs, returnMs }) => callMs <= returnMs)
    this.#numberOf(model.init())
  }

  bytes(): number {
    return this.#stateBytes + this.#steps.bytes + 12 * this.#stepResults.length
  }

  /** @throws RangeError if the model throws or breaks its contract */
  step(state: number, { index, kind }: CandidateOperation): number {
    if (this.#texts[state] === undefined) return this.#compute(state, index)
    this.#stepKey[0] = state
    this.#stepKey[1] = kind
    return (this.#stepResults[this.#steps.numberOf(this.#stepKey)] ??= this.#compute(state, index))
  }

  orderOf(placed: readonly Placed[]): readonly ValidOperation[] {
    return placed.map(({ index }) => defined(this.operations[index], 'operation', index))
  }

  #compute(state: number, index: number): number {
    const { id, input, output } = defined(this.operations[index], 'operation', index)
    const value = this.states[state]
    const text = this.#texts[state]
    this.#budget.spend(1)
    try {
      const result = this.model.step(value, input, output)
      if (!Array.isArray(result) || typeof result[0] !== 'boolean')
        throw new RangeError(`step must return [isLegal, nextState], found ${shortText(result)}`)
      if (text !== undefined && this.#textOf(value) !== text)
        throw new RangeError('step must return a new state instead of changing the given one')
      if (!result[0]) return illegal
      return result[1] === value ? state : this.#numberOf(result[1])
    } catch (cause) {
      if (cause instanceof LimitReached) throw cause
      const message = `the model fails on operation ${id}, ${shortText(input)}: ${messageOf(cause)}`
      throw new RangeError(message, { cause })
    }
  }

  #textOf(value: unknown): string | undefined {
    const isPrimitive = value === null || (typeof value !== 'object' && typeof value !== 'function')
    if (isPrimitive && !this.model.stateKey) return undefined
    const key = this.model.stateKey?.(value)
    if (this.model.stateKey && key === undefined && value !== undefined)
      throw new RangeError('stateKey must return a value')
    const text = this.model.stateKey ? valueText(key) : exactText(value)
    this.#budget.spend(10 + (text.length >> 1))
    return text
  }

  #numberOf(value: unknown): number {
    const text = this.#textOf(value)
    const numbers = text === undefined ? this.#byValue : this.#byText
    const length = typeof value === 'string' ? value.length : 0
    this.#budget.spend(1 + (length >> 4))
    const known = numbers.get(text ?? value)
    if (known !== undefined) return known
    numbers.set(text ?? value, this.states.length)
    this.#texts.push(text)
    // An object takes several times as much as its text.
    this.#stateBytes += 100 + length + (text === undefined ? 0 : 100 + 8 * text.length)
    return this.states.push(value) - 1
  }
}

/** Undefined if the contents cannot be seen. Such an operation is the only one of its kind. */
function kindText(input: unknown, output: unknown): string | undefined {
  try {
    return `${exactText(input)} ${exactText(output)}`
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}
