/**
 * `skedia/testing`: write fast-check properties against the store in virtual time. See
 * `docs/guides/checking.md`.
 *
 *     const holds = async (schedule) => linearizable(await simulate(schedule), { onInconclusive: 'fail' })
 *     await fc.assert(fc.property(faults(), holds))
 */
import * as fc from 'fast-check'
import { trusted } from '../../lib/api/meta/json.ts'
import { UnsupportedFault } from '../../lib/faults/target.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { propertiesOf } from '../../lib/platform/narrowing.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { warn, warnOfUnknownOptions } from '../../lib/platform/node/warnings.ts'
import type { TracedCall } from '../../lib/trace/trace.ts'
import type { SearchLimits } from '../../harness/checkers/engine/budget.ts'
import type { Model } from '../../harness/checkers/models/model.ts'
import { readHistoryFile } from '../../harness/history/history-file.ts'
import type { ModelOperation } from '../../harness/history/model-operation.ts'
import type { ReadMode } from '../../harness/history/history.ts'
import type { RegisterHistory } from '../../harness/history/register-history.ts'
import { recorderOf } from '../../harness/real/application/application-run.ts'
import { type Run, withinRun } from '../../harness/checkers/run.ts'
import { type TaskStore, taskStore } from '../../harness/history/task-store.ts'
import { runOfHistory } from '../../harness/checkers/user-run.ts'
import { messagesOf } from '../../harness/report/run-trace.ts'
import { readRun, writeRun } from '../../harness/report/run-directory.ts'
import { limitNames } from '../../harness/real/application/assertions.ts'
import { countingSimulation, withTerminalProgress } from '../../harness/report/terminal-progress.ts'
import { schedules, shrinkable, targetedSchedules } from '../../lib/faults/arbitraries.ts'
import {
  completed,
  type Fault,
  type FaultKind,
  type Schedule,
  type WrittenSchedule,
} from '../../lib/faults/fault.ts'
import { parseScenario, runScenario, generateScenario } from '../../harness/sim/index.ts'
import { staleReadLoad, storeKinds, storeTriggers } from '../../harness/sim/scenarios/profiles.ts'
import { memberNames } from '../../harness/sim/scenarios/scenario.ts'
import { isSimulated } from '../../harness/sim/faults/sim-target.ts'

export { type StoreClient, StoreError } from '../../store/client/store-client.ts'
export { recorder } from '../../harness/real/application/application-run.ts'
export type { Recorder, RecorderOptions } from '../../harness/real/application/recorder.ts'
export {
  type Application,
  type ApplicationClient,
  type DeployOptions,
  deploy,
} from '../../harness/real/application/application.ts'
export type { Replica } from '../../harness/real/application/replicas.ts'
export type { StepLimits } from '../../harness/checkers/steps/step-record.ts'
export type { PodCheck } from '../../harness/real/rollout/pod-checks.ts'
export type { StepPlan, TestStep } from '../../harness/real/rollout/step-plan.ts'
export type { PodClient } from '../../harness/real/rollout/step-test.ts'
export { type ReportedStep, reportedSteps as stepResults } from '../../harness/report/step-text.ts'
export { verdictText as describeRun } from '../../harness/report/run-text.ts'
export {
  type AssertionOptions,
  linearizable,
  type LinearizableOptions,
  noLostWrites,
} from '../../harness/real/application/assertions.ts'
export { models } from '../../harness/checkers/models/catalog.ts'
export type { SearchLimits } from '../../harness/checkers/engine/budget.ts'
export type { Decision, Model } from '../../harness/checkers/models/model.ts'
export type { ModelOperation } from '../../harness/history/model-operation.ts'
export type { RegisterHistory, RegisterOperation } from '../../harness/history/register-history.ts'
export type { TaskStore } from '../../harness/history/task-store.ts'
export type { Run } from '../../harness/checkers/run.ts'
export type { Fault, FaultKind, Schedule } from '../../lib/faults/fault.ts'

export interface FaultsOptions {
  /**
   * Machines, nodes, pods or processes, for `cluster.faults.run`. By default there are then up to 4 faults
   * in 30,000 ms, of the kinds `kill`, `power-off`, `pause`, `isolate` and `partition`.
   */
  readonly targets?: readonly string[]
  /** Default: all store faults. */
  readonly kinds?: readonly FaultKind[]
  /** As for `simulate`. Default 3. */
  readonly members?: number
  /** Faults occur within this much virtual time. Default 3,000. */
  readonly timeMs?: number
  /** Default 12. */
  readonly countMax?: number
  /** Always gives this schedule, which then shrinks. The other options do not apply. */
  readonly from?: Schedule
}

/** Schedules of faults. A failing one shrinks to the faults that matter. @throws RangeError */
export function faults(options: FaultsOptions = {}): fc.Arbitrary<Schedule> {
  const { from, targets, kinds, timeMs = 30_000, countMax = 4 } = options
  if (from) {
    warnOfUnknownOptions('faults({ from })', options, ['from'])
  } else if (targets) {
    warnOfUnknownOptions('faults({ targets })', options, ['targets', 'kinds', 'timeMs', 'countMax'])
    return targetedSchedules({ targets, kinds, timeMs, countMax })
  } else {
    warnOfUnknownOptions('faults', options, ['kinds', 'members', 'timeMs', 'countMax', 'from', 'targets'])
  }
  const remember = (schedule: Schedule): Schedule => {
    for (const fault of schedule) generated.add(fault)
    return schedule
  }
  return (from ? shrinkable(fc.constant(from)) : storeSchedules(options)).map(remember, trusted<Schedule>)
}

/**
 * The faults that `faults()` has generated. They cause no warning if they hit nothing, because that can
 * happen by chance, for example when there is no leader.
 */
const generated = new WeakSet<Fault>()

function storeSchedules({
  kinds = storeKinds,
  members = 3,
  timeMs = 3_000,
  countMax,
}: FaultsOptions): fc.Arbitrary<Schedule> {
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
  readonly store: TaskStore
  sleep(ms: number): Promise<void>
  nowMs(): number
}

export interface SimulateOptions {
  /** `plane` runs the whole control plane on the store, which is much slower. Default `store`. */
  readonly scope?: 'store' | 'plane'
  /** 1 to 7. Default 3. */
  readonly members?: number
  /** Determines everything except the schedule: limits, latencies and requests. Default 1. */
  readonly seed?: number | bigint
  /** `serializable` uses etcd's weaker reads, and judges them as if they were linearizable. */
  readonly reads?: ReadMode
  /** An additional client. Any error that it throws is a violation. */
  readonly task?: (context: TaskContext) => Promise<void>
}

/**
 * Runs the store under a schedule with clients, oracles and checkers. Equal arguments give equal runs.
 * @throws RangeError
 */
export async function simulate(written: WrittenSchedule, options: SimulateOptions = {}): Promise<Run> {
  warnOfUnknownOptions('simulate', options, ['scope', 'members', 'seed', 'reads', 'task'])
  const { scope = 'store', members = 3, seed = 1, reads, task } = options
  // `parseScenario` refuses anything but a list, and says why.
  const schedule = Array.isArray(written) ? completed(written) : trusted<Schedule>(written)
  const blank = generateScenario(scope, BigInt(seed), { members, reads, schedule: [] })
  const scenario = generateScenario(scope, BigInt(seed), {
    members,
    // Tunable limits are global, and the caller's process may run other clusters.
    hasSmallLimits: false,
    ...(reads === 'serializable' && { reads, ...staleReadLoad }),
    schedule: parseScenario({ ...blank, schedule }).schedule,
  })
  const refused = schedule.find((fault) => !isSimulated(fault))
  if (refused) throw new UnsupportedFault('the simulation', refused)
  const calls: TracedCall[] = []
  const { run } = await countingSimulation(() =>
    runScenario(scenario, {
      isRecorded: true,
      task:
        task &&
        (({ store, clock }) =>
          task({
            store: taskStore(store, clock, calls),
            sleep: (ms) => sleep(clock, ms),
            nowMs: () => clock.monotonicMs(),
          })),
    }),
  )
  const isGenerated = schedule.every((fault) => generated.has(fault))
  for (const { message, isMistake } of run.misses ?? [])
    if (isMistake || !isGenerated) warn(`simulate: ${message}`)
  const command = `simulate(${JSON.stringify(schedule)}, { ${scope === 'plane' ? "scope: 'plane', " : ''}members: ${members}, seed: ${seed}${reads ? `, reads: '${reads}'` : ''}${task ? ', task' : ''} })`
  // A task cannot be saved, and without it the scenario would produce a different run.
  return { ...run, command, calls, messages: messagesOf(run), scenario: task ? undefined : scenario }
}

/**
 * Reads a history in Jepsen's EDN or in JSON lines, for `linearizable(history, model)`.
 * @throws RangeError with the line of any damage, or an Error if the file cannot be read
 */
export function readHistory<Input = never, Output = never>(
  path: string,
  options: { readonly keys?: 'pairs' | 'field' | 'none' } = {},
): ModelOperation<Input, Output>[] {
  warnOfUnknownOptions('readHistory', options, ['keys'])
  return trusted(readHistoryFile(createNodeFiles(), path, options))
}

export interface KeepOptions<State, Input, Output> extends SearchLimits {
  /** As for `linearizable`. */
  readonly model?: Model<State, Input, Output>
  /** The run in which the history was recorded, on the same clock. Its faults appear on the same page. */
  readonly run?: Run
  /** Default `runs`. */
  readonly runsDir?: string
}

/**
 * Saves a run, or checks and saves a history, with its report in `runs/<name>`.
 * @param options or just the directory that takes the place of `runs`
 * @returns the directory, for `skedia replay`
 * @throws RangeError
 */
export function keep<State, Input, Output>(
  subject: Run | RegisterHistory | readonly ModelOperation<Input, Output>[],
  name: string = 'history',
  options: string | KeepOptions<State, Input, Output> = {},
): string {
  if (typeof name === 'object')
    throw new RangeError('keep takes a name before its options: keep(history, name, { model })')
  const given = typeof options === 'string' ? { runsDir: options } : options
  warnOfUnknownOptions('keep', given, ['model', 'run', 'runsDir', ...limitNames])
  const { runsDir = 'runs', run: around, ...checking } = given
  const recorded = checking.model && recorderOf(subject)?.result(checking.model, checking)
  const run =
    'verdict' in propertiesOf(subject)
      ? trusted<Run>(subject)
      : (recorded ??
        withTerminalProgress((onProgress) => runOfHistory(trusted(subject), { ...checking, onProgress })))
  if (run !== subject && run.verdict.result === 'unknown')
    warn(`keep: the history is inconclusive: ${run.verdict.doubts.join('; ')}`)
  return writeRun(createNodeFiles(), runsDir, name, around ? withinRun(run, around) : run)
}

/** When the first fault of a loaded check begins. The simulated control plane needs this long to start. */
const firstFaultMs = 1500

/**
 * Reads the faults of a run that `skedia check` has saved, and the options with which `simulate` runs the
 * same kind of cluster. Each fault keeps its role, such as `leader`, and gets the times that it really had.
 * @throws Error if the directory holds no saved run
 */
export function loadCheck(directory: string = 'runs/latest'): {
  readonly schedule: Schedule
  readonly options: SimulateOptions
} {
  const { strikes, samples, requests, checkOptions } = readRun(createNodeFiles(), directory)
  const hits = strikes.filter(({ targets }) => targets.length > 0)
  const shiftMs = firstFaultMs - (hits[0]?.startMs ?? 0)
  // After a replacement, the members of a real cluster have other numbers than simulated ones.
  const members = [...new Set(samples.map(({ member }) => member))].sort()
  const rename = (name: string): string => (members.includes(name) ? `m${members.indexOf(name) + 1}` : name)
  const schedule = hits.map(({ fault, startMs, endMs }) => ({
    ...fault,
    ...('to' in fault && { to: rename(fault.to) }),
    target: rename(fault.target),
    atMs: Math.round(startMs + shiftMs),
    durationMs: Math.round(endMs - startMs),
  }))
  return {
    schedule,
    options: requests ? { scope: 'plane' } : { members: members.length, reads: checkOptions.reads },
  }
}
