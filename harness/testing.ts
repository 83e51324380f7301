/**
 * `skedia/testing`: write fast-check properties against the store in virtual time. See `docs/checking.md`.
 *
 *     await fc.assert(fc.asyncProperty(faults(), async (schedule) => linearizable(await simulate(schedule))))
 */
import fc from 'fast-check'
import { trusted } from '../api/meta/json.ts'
import { sleep } from '../platform/clock.ts'
import { createNodeClock } from '../platform/node/clock.ts'
import { createNodeFiles } from '../platform/node/files.ts'
import type { StoreClient } from '../store/client/store-client.ts'
import { checkLinearizable } from './checkers/linearizable.ts'
import { checkAgainstModel, type SearchLimits } from './checkers/user-model/check.ts'
import type { Model, ModelOperation } from './checkers/user-model/model.ts'
import { mergeVerdicts, type Verdict, verdictOf } from './checkers/verdict.ts'
import type { Operation, ReadMode } from './history/history.ts'
import { parseRegisterHistory, type RegisterOperation } from './history/register-history.ts'
import type { Run } from './history/run.ts'
import { writeRun } from './report/run-directory.ts'
import { findingsText } from './report/run-text.ts'
import { schedules } from '../faults/arbitraries.ts'
import type { FaultKind, Schedule } from '../faults/fault.ts'
import { parseScenario, runScenario, scenarioOf } from './sim/index.ts'
import { storeKinds, storeTriggers } from './sim/profiles.ts'
import { memberNames } from './sim/scenario.ts'

export { type StoreClient, StoreError } from '../store/client/store-client.ts'
export type { SearchLimits } from './checkers/user-model/check.ts'
export type { Model, ModelOperation } from './checkers/user-model/model.ts'
export type { RegisterOperation } from './history/register-history.ts'
export type { Run } from './history/run.ts'
export type { Fault, FaultKind, Schedule } from '../faults/fault.ts'

export interface FaultsOptions {
  /** Default: all store faults. */
  readonly kinds?: readonly FaultKind[]
  /** As for `simulate`. Default 3. */
  readonly members?: number
  /** Faults occur within this much virtual time. Default 3,000. */
  readonly timeMs?: number
  /** Default 12. */
  readonly countMax?: number
}

/** Schedules of faults. A failing one shrinks to the faults that matter. @throws RangeError */
export function faults({
  kinds = storeKinds,
  members = 3,
  timeMs = 3_000,
  countMax,
}: FaultsOptions = {}): fc.Arbitrary<Schedule> {
  const unknown = kinds.find((kind) => !storeKinds.includes(kind))
  if (unknown !== undefined)
    throw new RangeError(
      `there is no fault "${unknown}"; the kinds are ${[...new Set(storeKinds)].join(', ')}`,
    )
  return schedules({
    kinds,
    members: memberNames(members),
    triggers: storeTriggers,
    startMs: 0,
    endMs: timeMs,
    countMax,
  })
}

/** The only things that a task may await. Real timers and sockets do not follow virtual time. */
export interface TaskContext {
  readonly store: StoreClient
  sleep(ms: number): Promise<void>
  nowMs(): number
}

export interface SimulateOptions {
  /** 1 to 7. Default 3. */
  readonly members?: number
  /** Determines everything except the schedule: limits, latencies and requests. Default 1. */
  readonly seed?: number | bigint
  /** `serializable` uses etcd's weaker reads, and judges them as if they were linearizable. */
  readonly reads?: ReadMode
  /** An additional client. Any error that it throws is a violation. */
  readonly task?: (context: TaskContext) => Promise<void>
}

/** A light load on registers, so that a failing property shrinks quickly. */
const staleReadLoad = {
  clients: 1,
  pauseMs: 15,
  traffic: ['registers'],
  extraClients: undefined,
  burstMs: undefined,
} as const

/**
 * Runs the store under a schedule with clients, oracles and checkers. Equal arguments give equal runs.
 * @throws RangeError
 */
export async function simulate(
  schedule: Schedule,
  { members = 3, seed = 1, reads, task }: SimulateOptions = {},
): Promise<Run> {
  const blank = scenarioOf('store', BigInt(seed), { members, reads, schedule: [] })
  const scenario = scenarioOf('store', BigInt(seed), {
    members,
    // Tunable limits are global, and the caller's process may run other clusters.
    hasSmallLimits: false,
    ...(reads === 'serializable' && { reads, ...staleReadLoad }),
    schedule: parseScenario({ ...blank, schedule }).schedule,
  })
  const { run } = await runScenario(scenario, {
    task:
      task &&
      (({ store, clock }) =>
        task({ store, sleep: (ms) => sleep(clock, ms), nowMs: () => clock.monotonicMs() })),
  })
  const command = `simulate(${JSON.stringify(schedule)}, { members: ${members}, seed: ${seed}${reads ? `, reads: '${reads}'` : ''}${task ? ', task' : ''} })`
  // A task cannot be saved, and without it the scenario would produce a different run.
  return { ...run, command, scenario: task ? undefined : scenario }
}

/**
 * Asserts that a run passed, or that a history recorded from any system is linearizable: by a model of
 * registers, or by the given one.
 * @throws Error that names the conflicting operations. An inconclusive run throws the error of `fc.pre`, so
 * fast-check discards the case and generates another.
 */
export function linearizable<State, Input, Output>(
  history: readonly ModelOperation<Input, Output>[],
  model: Model<State, Input, Output>,
  limits?: SearchLimits,
): true
export function linearizable(subject: Run | readonly RegisterOperation[]): true
export function linearizable(
  subject: unknown,
  model?: Model<unknown, unknown, unknown>,
  limits?: SearchLimits,
): true {
  const clock = createNodeClock()
  // `runs.every(linearizable)` passes an index. Both checks validate their input.
  const { result, findings } =
    model === undefined || typeof model === 'number'
      ? checkRun(trusted(subject))
      : checkAgainstModel(trusted<ModelOperation<unknown, unknown>[]>(subject), model, {
          ...limits,
          nowMs: () => clock.monotonicMs(),
        })
  if (result === 'held') return true
  if (result === 'violated') throw new Error(`violated\n${findings}`)
  throw Object.assign(new fc.PreconditionFailure(), { message: `inconclusive\n${findings}` })
}

function checkRun(subject: Run | readonly RegisterOperation[]): ReturnType<typeof checkAgainstModel> {
  const { verdict, history } = 'verdict' in subject ? subject : evaluate(parseRegisterHistory(subject))
  return { result: verdict.result, findings: findingsText(verdict, history) }
}

function evaluate(operations: readonly Operation[]): {
  readonly verdict: Verdict
  readonly history: { readonly operations: readonly Operation[] }
} {
  const doubts = operations.some(({ outcome }) => outcome.type === 'ok') ? [] : ['no operation returned']
  return {
    verdict: mergeVerdicts([checkLinearizable(operations), verdictOf([], doubts)]),
    history: { operations },
  }
}

/** Saves a run and its report in `runs/<name>`, for `skedia replay`. @returns the directory */
export function keep(run: Run, name: string, runsDir: string = 'runs'): string {
  return writeRun(createNodeFiles(), runsDir, name, run)
}
