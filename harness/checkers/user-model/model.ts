/** A user's own sequential model, and a history of the object that it describes. */

/** How one copy of the object behaves when it serves one operation at a time. */
export interface Model<State, Input, Output> {
  /** A state consists of primitives, arrays, plain objects, Maps and Sets. */
  init(): State
  /**
   * Returns whether `output` is a legal response to `input` in `state`, and the state afterwards. It must
   * not change `state`. `output` is undefined for an operation that never returned.
   */
  step(state: State, input: Input, output: Output | undefined): readonly [isLegal: boolean, next: State]
}

/** Omit operations that definitely had no effect. */
export interface ModelOperation<Input, Output> {
  /** Operations with different keys act on separate objects, and are checked separately. */
  readonly key?: string
  readonly client?: string
  readonly input: Input
  readonly output?: Output
  readonly callMs: number
  /** Absent if the outcome is unknown. The operation may then take effect at any later time, or never. */
  readonly returnMs?: number | undefined
}

/** Equal texts imply equal states. @throws RangeError for a value whose contents cannot be seen */
export function stateText(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'number' || typeof value === 'boolean' || value === undefined || value === null)
    return String(value)
  if (Array.isArray(value)) return `[${value.map(stateText).join()}]`
  // A test runner may create the model in another realm, where `instanceof` fails.
  const name =
    typeof value === 'object' ? (Object.getPrototypeOf(value)?.constructor.name ?? 'Object') : typeof value
  if (name === 'Object') return `{${stateText(Object.entries(value))}}`
  if (name === 'Map' || name === 'Set') return `${name}${stateText(Array.from(Object(value)))}`
  throw new RangeError(
    `a state may hold only primitives, arrays, plain objects, Maps and Sets, found a ${name}`,
  )
}
