/** User actions as plain data, which fast-check generates and shrinks. */
import * as fc from 'fast-check'
import { draw } from '../../lib/faults/run-arbitrary.ts'
import { defined } from '../../lib/platform/assert.ts'
import { shorterLists } from '../../lib/faults/arbitraries.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { between, listRule, oneOf, optional, type ValueRule, recordRule, time } from './scenario-rules.ts'
import { simWorkloads } from './catalog.ts'
import { type Variant, type VariantGroup, variantSampler } from './variants/variant.ts'
import type { VerbParameter, WorkloadVerb, SimWorkload } from './workload.ts'

export interface UserAction {
  /** The time from the start of the run. An action does not wait for earlier ones. */
  readonly atMs: number
  /** Selects the client, and with it the apiserver. */
  readonly user: number
  readonly workload: string
  readonly verb: string
  readonly values: Readonly<Record<string, VerbParameter>>
  /** Names in the workload's table of variants. */
  readonly variants?: readonly string[]
}

export interface ActionOptions {
  readonly workloads: readonly SimWorkload[]
  readonly startMs: number
  readonly endMs: number
  /** The number of bursts per workload. */
  readonly bursts: number
  /** The most actions in one burst. They begin within a few milliseconds, so they race. */
  readonly burstMax: number
}

/** Each workload uses a subset of its verbs, so that no verb dominates (swarm testing). */
export function sampleActions(options: ActionOptions, seed: number): readonly UserAction[] {
  const { startMs, endMs, bursts, burstMax } = options
  const lists = options.workloads.map((workload) => {
    const [first = '', ...others] = Object.keys(workload.verbs)
    const burstsOf = (verbs: readonly string[], atMs: fc.Arbitrary<number>): fc.Arbitrary<UserAction[]> =>
      fc
        .tuple(
          atMs,
          fc.array(fc.oneof(...verbs.map((name) => actionsOf(workload, name))), {
            minLength: 1,
            maxLength: burstMax,
            size: 'max',
          }),
        )
        .map(([burstMs, actions]) => actions.map((action) => ({ ...action, atMs: burstMs + action.atMs })))
    return fc.subarray(others, { minLength: Math.ceil(others.length / 2) }).chain((verbs) => {
      const later = burstsOf([first, ...verbs], fc.integer({ min: startMs, max: endMs - 10 }))
      return fc.tuple(burstsOf([first], fc.constant(startMs)), ...Array.from({ length: bursts }, () => later))
    })
  })
  const sampled = draw(fc.tuple(...lists), seed)
  const drawVariants = variantSampler(seededRandom(BigInt(seed)))
  return sampled
    .flat(3)
    .toSorted((a, b) => a.atMs - b.atMs)
    .map((action) => {
      const variants = drawVariants(groupsOf(action.workload, action.verb, options.workloads))
      return variants.length > 0 ? { ...action, variants } : action
    })
}

function groupsOf(workload: unknown, verb: unknown, among = simWorkloads): readonly VariantGroup[] {
  const table = among.find(({ name }) => name === workload)?.variants ?? {}
  return Object.entries(table).find(([name]) => name === verb)?.[1] ?? []
}

export function variantsOf({ workload, verb, variants = [] }: UserAction): readonly Variant[] {
  return groupsOf(workload, verb).flatMap((group) =>
    variants.map((name) => group[name]).filter((each) => each !== undefined),
  )
}

function actionsOf(workload: SimWorkload, verb: string): fc.Arbitrary<UserAction> {
  return fc
    .tuple(fc.nat(3), fc.nat(2), valuesOf(defined(workload.verbs[verb], verb)))
    .map(([atMs, user, values]) => ({ atMs, user, workload: workload.name, verb, values }))
}

function valuesOf({ parameters }: WorkloadVerb): fc.Arbitrary<UserAction['values']> {
  const fields = Object.entries(parameters).map(
    ([name, values]) => [name, fc.constantFrom(...values)] as const,
  )
  return fc.record(Object.fromEntries(fields), { noNullPrototype: true })
}

/** Fewer actions first, then fewer variants, then simpler values. */
export function* simplerActions(actions: readonly UserAction[]): Generator<readonly UserAction[]> {
  yield* shorterLists(actions)
  for (const [index, { variants = [], ...action }] of actions.entries())
    for (const at of variants.keys())
      yield actions.with(index, { ...action, variants: variants.toSpliced(at, 1) })
  for (const [index, action] of actions.entries())
    for (const { value } of valuesOf(verbOf(action)).shrink(action.values, undefined))
      yield actions.with(index, { ...action, values: value })
}

/** Returns a variant of `action` that reads no other namespace. */
export function inOwnNamespace(action: UserAction): UserAction {
  const { values } = action
  return values['isClusterWide'] ? { ...action, values: { ...values, isClusterWide: false } } : action
}

export function workloadsOf(actions: readonly UserAction[]): readonly SimWorkload[] {
  return simWorkloads.filter(({ name }) => actions.some(({ workload }) => workload === name))
}

export function verbOf({ workload, verb }: UserAction): WorkloadVerb {
  return defined(
    simWorkloads.find(({ name }) => name === workload)?.verbs[verb],
    `the verb ${verb} of ${workload}`,
  )
}

/** For example `at 1.250 s: deployments scale (name a, replicas 3)`. */
export function describeAction({ atMs, workload, verb, values, variants = [] }: UserAction): string {
  const details = Object.entries(values).map(([name, value]) => `${name} ${value === '' ? "''" : value}`)
  return `at ${(atMs / 1000).toFixed(3)} s: ${workload} ${verb} (${[...details, ...variants].join(', ')})`
}

export const actionsRule: ValueRule = listRule((value, path) => {
  const given = new Map(Object.entries(value ?? {}))
  const verbs = simWorkloads.find(({ name }) => name === given.get('workload'))?.verbs ?? {}
  const parameters = Object.entries(verbs).find(([name]) => name === given.get('verb'))?.[1].parameters ?? {}
  recordRule({
    atMs: time,
    user: between(0, 2),
    workload: oneOf(simWorkloads.map(({ name }) => name)),
    verb: oneOf(Object.keys(verbs)),
    values: recordRule(
      Object.fromEntries(Object.entries(parameters).map(([name, values]) => [name, oneOf(values)])),
    ),
    variants: optional(
      listRule(oneOf(groupsOf(given.get('workload'), given.get('verb')).flatMap(Object.keys))),
    ),
  })(value, path)
})
