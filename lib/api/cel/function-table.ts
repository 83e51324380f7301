/**
 * The CEL function registry: signatures for the checker and implementations for the evaluator.
 *
 * A library is a list of overloads, with types written as strings. An implementation can assume that its
 * arguments have the declared types, except for the elements of lists and maps.
 */
import { Duration, Timestamp } from './time.ts'
import { parseType, parseTypes } from './types.ts'
import type { CelType } from './types.ts'
import { CelList, CelMap, Opaque, Optional, TypeValue, Uint } from './values.ts'
import type { CelValue } from './values.ts'

/**
 * Computes the cost of a call from its arguments, its result and the arguments' static types. It is first
 * called without the result, and must not return more then. An argument that failed is null.
 */
export type CallCost = (
  args: readonly CelValue[],
  result: CelValue | undefined,
  types: readonly CelType[],
) => number

export interface Overload {
  readonly name: string
  /** Called as `receiver.name(…)`; the receiver is the first parameter. */
  readonly isMember: boolean
  readonly parameters: readonly CelType[]
  readonly result: CelType
  readonly run: (...args: CelValue[]) => CelValue
  /** What Kubernetes charges. Defaults to 1. */
  readonly cost?: CallCost
  /** The real work, for a call that Kubernetes may charge far too little for. */
  readonly work?: CallCost
  /** Kubernetes lacks this overload, so only an expression that it would refuse can call it. */
  readonly isLegacy?: boolean
}

interface Signature {
  readonly parameters: string
  readonly result: string
  readonly run: Overload['run']
  readonly cost?: CallCost
  readonly work?: CallCost
  readonly isLegacy?: boolean
}

function overload(name: string, isMember: boolean, signature: Signature): Overload {
  const { parameters, result, ...rest } = signature
  return { name, isMember, parameters: parseTypes(parameters), result: parseType(result), ...rest }
}

/** Declares `name(…)`. The name may be qualified, as in `math.greatest`. */
export function globalFunction(name: string, signature: Signature): Overload {
  return overload(name, false, signature)
}

/** Declares `receiver.name(…)`. The first parameter is the receiver. */
export function memberFunction(name: string, signature: Signature): Overload {
  return overload(name, true, signature)
}

/** A shallow type check that does not inspect elements. */
export function isOfType(value: CelValue, type: CelType): boolean {
  switch (type.kind) {
    case 'dyn':
    case 'parameter':
      return true
    case 'bool':
      return typeof value === 'boolean'
    case 'int':
      return typeof value === 'bigint'
    case 'double':
      return typeof value === 'number'
    case 'string':
      return typeof value === 'string'
    case 'uint':
      return value instanceof Uint
    case 'bytes':
      return value instanceof Uint8Array
    case 'null_type':
      return value === null
    case 'timestamp':
      return value instanceof Timestamp
    case 'duration':
      return value instanceof Duration
    case 'type':
      return value instanceof TypeValue
    case 'list':
      return value instanceof CelList
    case 'map':
    case 'object':
      return value instanceof CelMap
    case 'optional':
      return value instanceof Optional
    case 'opaque':
      return value instanceof Opaque && value.type === type.name
  }
}

/** Indexes overloads by name and call style (global or member). */
export class FunctionTable {
  readonly #globals = new Map<string, Overload[]>()
  readonly #members = new Map<string, Overload[]>()

  constructor(libraries: readonly (readonly Overload[])[]) {
    for (const each of libraries.flat()) {
      const table = each.isMember ? this.#members : this.#globals
      table.set(each.name, [...(table.get(each.name) ?? []), each])
    }
  }

  all(): readonly Overload[] {
    return [...this.#globals.values(), ...this.#members.values()].flat()
  }

  /** Returns an empty list for an unknown function. */
  overloads(name: string, isMember: boolean): readonly Overload[] {
    return (isMember ? this.#members : this.#globals).get(name) ?? []
  }
}
