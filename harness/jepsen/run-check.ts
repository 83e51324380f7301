/**
 * Runs one check on real processes: starts the clients, injects and removes faults, then runs the checkers.
 */
import { CliError } from '../../component/cli-error.ts'
import { lastLines } from '../../cluster/supervisor/log-files.ts'
import { describeFault, type Fault, type Injection } from '../../faults/fault.ts'
import { Nemesis } from '../../faults/nemesis.ts'
import type { Target } from '../../faults/target.ts'
import { messageOf } from '../../platform/assert.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import type { Platform } from '../../platform/platform.ts'
import { seededRandom, uuid } from '../../platform/random.ts'
import { StoreError } from '../../store/client/index.ts'
import { checkHistory } from '../checkers/check-history.ts'
import { checkFaultEffects } from '../checkers/fault-effects.ts'
import { mergeVerdicts, verdictOf } from '../checkers/verdict.ts'
import { hasWritten, type History, isOk, type ReadMode, steps } from '../history/history.ts'
import type { Run } from '../history/run.ts'
import { StoreSession } from '../history/store-session.ts'
import { allKeys } from '../history/traffic.ts'
import { Workload } from '../history/workload.ts'
import { membersTarget } from './members-target.ts'
import { type FaultFamily, kindsOf, planFaults } from './plan.ts'
import { Sampler } from './sampler.ts'
import type { Subject } from './subject.ts'

export interface CheckPlan {
  readonly reads?: ReadMode
  readonly families: readonly FaultFamily[]
  readonly timeMs: number
  readonly clients: number
  /** Determines the faults and requests, but not their timing. */
  readonly seed: number
  readonly command: string
  /** Ends the run early. Faults are still removed and the history is still checked. */
  readonly signal: AbortSignal
  readonly onInjection: (injection: Injection) => void
  readonly onProgress: (done: { readonly fraction: number; readonly count: number }) => void
  readonly onWarning: (warning: string) => void
}

type CheckPlatform = Pick<Platform, 'clock' | 'random' | 'files'>

const waitMsMax = 60_000
/** How long a fault waits for a successful write and for its target to be available. */
const recoveryMsMax = 10_000
const pollMs = 100
/** The history is kept in memory, so clients are slowed down to stay below this. */
const turnsMax = 150_000
const logLinesMax = 40

/** @throws CliError E_NOT_READY if some member does not follow a leader before the first fault */
export async function runCheck(platform: CheckPlatform, subject: Subject, plan: CheckPlan): Promise<Run> {
  const zeroMs = platform.clock.monotonicMs()
  const clock: Clock = { ...platform.clock, monotonicMs: () => platform.clock.monotonicMs() - zeroMs }
  const { members } = subject
  const sampler = new Sampler(clock, subject)
  const done = new AbortController()
  const sampling = sampler.run(done.signal)
  const logs = (): readonly string[] =>
    members.flatMap((member) =>
      lastLines(platform.files, subject.logFileOf(member), logLinesMax).map((line) => `${member} ${line}`),
    )
  const recordWhenReady = async () => {
    while (
      !plan.signal.aborted &&
      sampler.inRole('leader').length + sampler.inRole('follower').length < members.length
    ) {
      const [crash] = await subject.crashes()
      if (crash !== undefined || clock.monotonicMs() > waitMsMax) throw notReady(crash, logs())
      await sleep(clock, pollMs)
    }
    return record({ ...platform, clock }, subject, membersTarget(subject, sampler), plan)
  }
  const { history, strikes, problems } = await recordWhenReady().finally(() => {
    done.abort()
    return sampling
  })
  const rates = strikes.map(({ fault }) => (fault.kind === 'clock-drift' ? fault.ratePercent / 100 : 1))
  const checkOptions = { clockRateMax: Math.max(1, ...rates), reads: plan.reads }
  const atMs = clock.monotonicMs()
  const crashes = (await subject.crashes()).map((message) => ({
    checker: 'processes',
    message,
    atMs,
    operations: [],
  }))
  const verdict = mergeVerdicts([
    checkHistory(history, checkOptions),
    checkFaultEffects(
      plan.families.map((family) => kindsOf[family][0]),
      strikes,
    ),
    verdictOf(crashes, [
      ...problems,
      ...checkProgress(history, strikes),
      ...(plan.signal.aborted ? ['the run was interrupted'] : []),
    ]),
  ])
  return {
    title: subject.title,
    command: plan.command,
    history,
    checkOptions,
    strikes,
    samples: sampler.samples,
    verdict,
    log: logs(),
  }
}

/** `strikes` includes the faults that hit no member. `problems` are those that could not be injected. */
async function record({ clock, random }: CheckPlatform, subject: Subject, target: Target, plan: CheckPlan) {
  const { members, isShared } = subject
  const { clients, timeMs, signal } = plan
  const prefix = `/skedia/check/${uuid(random).slice(0, 8)}/`
  const pauseMs = Math.max(15, ((clients + members.length) * timeMs) / turnsMax)
  const workload = new Workload({
    clock,
    random: seededRandom(BigInt(plan.seed)),
    members,
    connect: ({ member }) => subject.connect(member),
    clients,
    pauseMs,
    readEveryMs: pauseMs,
    reads: plan.reads,
    prefix,
    isShared,
    compactEveryMs: subject.isCompacted ? 3_000 : undefined,
    timeoutMs: 2_000,
  })
  const schedule = planFaults({ ...plan, members })
  const startMs = clock.monotonicMs()
  workload.start()
  const { operations } = workload.history()
  const strikes: Injection[] = []
  const problems: string[] = []
  const nemesis = new Nemesis({
    clock,
    target,
    signal,
    onChange: (change, injection) => {
      if (change === 'begins') return
      strikes.push(injection)
      plan.onInjection(injection)
    },
    onError: (error, fault) =>
      problems.push(`fault injection failed (${describeFault(fault)}): ${messageOf(error)}`),
  })
  const untilRecovered = async (next: Fault): Promise<void> => {
    const [from, endMs] = [operations.length, clock.monotonicMs() + recoveryMsMax]
    const isWriting = (): boolean => operations.slice(from).filter(isOk).some(hasWritten)
    for (; !signal.aborted && clock.monotonicMs() < endMs; await sleep(clock, pollMs / 5))
      if (isWriting() && (await target.resolve(next.target)).length > 0) return
  }
  const striking = nemesis.run(schedule, { untilRecovered })
  while (!signal.aborted) {
    // The schedule may have stretched, so cap progress at the end of the next fault.
    const next = schedule[strikes.length]
    const doneMs = Math.min(clock.monotonicMs() - startMs, next ? next.atMs + next.durationMs : timeMs)
    if (doneMs >= timeMs) break
    plan.onProgress({ fraction: doneMs / timeMs, count: operations.length })
    await sleep(clock, pollMs)
  }
  await striking
  const history = await workload.finish({ timeoutMs: waitMsMax })
  if (isShared) await removeKeys(subject, prefix, plan.onWarning)
  return { history, strikes: strikes.sort((one, other) => one.startMs - other.startMs), problems }
}

async function removeKeys(
  subject: Subject,
  prefix: string,
  onWarning: CheckPlan['onWarning'],
): Promise<void> {
  const session = new StoreSession(subject.connect(undefined), { name: 'cleanup', prefix })
  try {
    await session.send(steps({ type: 'delete', ...allKeys }), {})
  } catch (error) {
    if (!(error instanceof StoreError)) throw error
    onWarning(`the keys below ${prefix} may be left in the store: ${error.message}`)
  } finally {
    await session.close()
  }
}

/** A run without successful writes cannot detect lost ones. */
function checkProgress({ operations }: History, strikes: readonly Injection[]): readonly string[] {
  const last = strikes.at(-1)
  const hasWork =
    !last || operations.some((each) => isOk(each) && hasWritten(each) && each.returnMs < last.endMs)
  return hasWork ? [] : ['no write succeeded before the last fault ended']
}

function notReady(crash: string | undefined, log: readonly string[]): CliError {
  const found = [
    crash ?? `not all members follow a leader after ${waitMsMax / 1000} s`,
    ...log.slice(-5),
  ].join('\n    ')
  return new CliError({ code: 'E_NOT_READY', message: 'cannot start the check', found })
}
