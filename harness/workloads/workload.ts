/**
 * A workload is a set of things that a user can do in one namespace. Each verb declares the values of its
 * parameters, from which actions are generated, validated and shrunk. The first value is the simplest.
 */
import type { SimUser } from './user.ts'
import type { VariantTable } from './variants/variant.ts'

export type VerbParameter = string | number | boolean

type Domains = Readonly<Record<string, readonly VerbParameter[]>>

export interface WorkloadVerb {
  readonly parameters: Domains
  /** A request that fails ends the action, and is not an error. */
  readonly run: (user: SimUser, values: Readonly<Record<string, VerbParameter>>) => Promise<unknown>
}

export interface SimWorkload {
  readonly name: string
  /** The controllers that the workload needs. A workload without any tests the API alone. */
  readonly controllers: readonly string[]
  /** Runs before the first action, and is repeated until it succeeds. */
  readonly setUp?: (user: SimUser) => Promise<unknown>
  /** Runs after `setUp` through each client, and is repeated until it succeeds on that client's apiserver. */
  readonly checkSetUp?: (user: SimUser) => Promise<unknown>
  /** Every scenario begins with the first verb, which should create something. */
  readonly verbs: Readonly<Record<string, WorkloadVerb>>
  readonly variants?: VariantTable
  /** Runs after the faults, and is repeated until it succeeds. */
  readonly finish?: (user: SimUser) => Promise<unknown>
}

export function verb<const D extends Domains>(
  parameters: D,
  run: (user: SimUser, values: { readonly [Name in keyof D]: D[Name][number] }) => Promise<unknown>,
): WorkloadVerb {
  return { parameters, run: run as WorkloadVerb['run'] } // unsafe: actions take their values from `parameters`
}

export const eitherBoolean: readonly [false, true] = [false, true]
/** For an option that most actions should leave off. */
export const rarely: readonly [false, false, false, true] = [false, false, false, true]
