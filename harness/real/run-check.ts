/**
 * Runs one check on real processes: starts the clients, injects and removes faults, then runs the checkers.
 */
import { CliError } from '../../lib/component/cli-error.ts'
import { lastLines } from '../../cluster/supervisor/log-files.ts'
import type { Injection } from '../../lib/faults/fault.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { seededRandom, uuid } from '../../lib/platform/random.ts'
import { StoreError } from '../../store/client/index.ts'
import { eventsSince, readRecords } from '../../lib/trace/records.ts'
import { checkHistory, showsViolation } from '../checkers/check-history.ts'
import { checkFaultEffects } from '../checkers/fault-effects.ts'
import { mergeVerdicts, verdictOf, type Violation } from '../checkers/verdict.ts'
import { hasWritten, type History, isOk, type ReadMode, steps } from '../history/history.ts'
import type { Run } from '../checkers/run.ts'
import { StoreSession } from '../history/store-session.ts'
import { allKeys } from '../history/traffic.ts'
import { StoreWorkload } from '../history/workload.ts'
import type { Done } from '../report/progress.ts'
import { type FaultFamily, kindsOf } from './families.ts'
import { FaultPlayer } from './fault-player.ts'
import { membersTarget } from './members-target.ts'
import { planFaults } from './plan.ts'
import { Sampler } from './sampler.ts'
import type { CheckSubject } from './subject.ts'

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
  /** Called when a sequence of overlapping faults begins. */
  readonly onSequence?: (title: string) => void
  readonly onProgress: (done: Done) => void
  readonly onWarning: (warning: string) => void
}

type CheckPlatform = Pick<Platform, 'clock' | 'random' | 'files'>

const waitMsMax = 60_000
const pollMs = 100
const inspectEveryMsMin = 2_000
const inspectionShareMax = 0.04
/** The history is kept in memory, so clients pause to stay below this number of iterations. */
const iterationsMax = 150_000
const logLinesMax = 40

/** @throws CliError E_NOT_READY if some member does not follow a leader before the first fault */
export async function runCheck(
  platform: CheckPlatform,
  subject: CheckSubject,
  plan: CheckPlan,
): Promise<Run> {
  const zeroMs = platform.clock.monotonicMs()
  const zeroWallMs = platform.clock.wallMs()
  const clock: Clock = { ...platform.clock, monotonicMs: () => platform.clock.monotonicMs() - zeroMs }
  const { members, electionsDir } = subject
  const sampler = new Sampler(clock, subject)
  const done = new AbortController()
  const sampling = sampler.run(done.signal)
  const logs = (): readonly string[] => lastLogLines(platform, subject)
  const recordWhenReady = async () => {
    while (
      !plan.signal.aborted &&
      sampler.inRole('leader').length + sampler.inRole('follower').length < members.length
    ) {
      const [crash] = await subject.crashes()
      if (crash !== undefined || clock.monotonicMs() > waitMsMax) throw notReady(crash, logs())
      await sleep(clock, pollMs)
    }
    return record({ ...platform, clock }, subject, sampler, plan)
  }
  const recorded = await recordWhenReady().finally(() => {
    done.abort()
    return sampling
  })
  const { history, injections, misses, untested, problems, isViolated } = recorded
  const rates = injections.map(({ fault }) => (fault.kind === 'clock-drift' ? fault.ratePercent / 100 : 1))
  const checkOptions = { clockRateMax: Math.max(1, ...rates), reads: plan.reads }
  const atMs = clock.monotonicMs()
  const crashes = (await subject.crashes()).map((message) => crashViolationOf(message, atMs))
  const verdict = mergeVerdicts([
    checkHistory(history, checkOptions),
    checkFaultEffects(
      (isViolated ? [] : plan.families).map((family) => kindsOf[family][0]),
      injections,
    ),
    verdictOf(
      [...sampler.violations, ...crashes],
      [
        ...problems,
        ...checkProgress(history, injections),
        ...(plan.signal.aborted ? ['the run was interrupted'] : []),
        ...(isViolated ? ['the run ended early, at the first sign of a violation'] : []),
      ],
    ),
  ])
  return {
    title: subject.title,
    command: plan.command,
    history,
    checkOptions,
    strikes: injections,
    misses,
    untested,
    samples: sampler.samples,
    record: {
      events: electionsDir ? eventsSince(readRecords(platform.files, electionsDir), zeroWallMs) : [],
    },
    verdict,
    log: logs(),
  }
}

function crashViolationOf(message: string, atMs: number): Violation {
  return { checker: 'processes', message, atMs, operations: [] }
}

function lastLogLines({ files }: CheckPlatform, subject: CheckSubject): readonly string[] {
  return subject.members.flatMap((member) =>
    lastLines(files, subject.logFileOf(member), logLinesMax).map((line) => `${member} ${line}`),
  )
}

function workloadOf(clock: Clock, subject: CheckSubject, plan: CheckPlan, prefix: string): StoreWorkload {
  const { members, isShared } = subject
  const { clients, timeMs } = plan
  const pauseMs = Math.max(15, ((clients + members.length) * timeMs) / iterationsMax)
  return new StoreWorkload({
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
}

/** Ends early once a violation is certain, so that the members' last log lines show the violation. */
async function record(
  { clock, random }: CheckPlatform,
  subject: CheckSubject,
  sampler: Sampler,
  plan: CheckPlan,
) {
  const { members, isShared } = subject
  const { timeMs } = plan
  const prefix = `/skedia/check/${uuid(random).slice(0, 8)}/`
  const workload = workloadOf(clock, subject, plan, prefix)
  const faults = planFaults({ ...plan, members })
  const plannedCount = faults.firstRound.length + faults.sequences.length + faults.rest.length
  const startMs = clock.monotonicMs()
  workload.start()
  const { operations } = workload.history()
  const ended = new AbortController()
  const player = new FaultPlayer({
    ...plan,
    clock,
    random: seededRandom(BigInt(plan.seed)).fork('sequences'),
    signal: ended.signal,
    subject,
    sampler,
    workload,
    target: membersTarget(subject, sampler),
  })
  const playing = player.play(faults, startMs + timeMs)
  const elapsed = (): number => (clock.monotonicMs() - startMs) / timeMs
  // The faults take longer than planned on a slow machine.
  const fraction = (): number => Math.min(elapsed(), (player.playedCount + 1) / (plannedCount + 1))
  const show = (waitingFor: string | undefined): void =>
    plan.onProgress({ fraction: fraction(), count: operations.length, waitingFor })
  const inspect = occasionally(clock, async () => {
    // Serializable reads can be stale without any fault, but the report should show a fault.
    if (showsViolation(workload.history(), player.playedCount > 0 ? plan.reads : undefined)) return true
    // A supervisor that does not answer now is asked again at the end.
    return isShared && (await subject.crashes().catch(() => [])).length > 0
  })
  const findsViolation = async (): Promise<boolean> =>
    sampler.violations.length > 0 || (!isShared && (await subject.crashes()).length > 0) || inspect()
  let isViolated = false
  while (!plan.signal.aborted && !isViolated && fraction() < 1) {
    show(elapsed() > 1 ? player.waitingFor : undefined)
    await sleep(clock, pollMs)
    isViolated = await findsViolation()
  }
  if (plan.signal.aborted || isViolated) ended.abort()
  await ticking(clock, playing, () => show('the faults to be removed'))
  const finishing = workload.finish({
    timeoutMs: waitMsMax,
    isViolated: async () => isViolated || findsViolation(),
  })
  const history = await ticking(clock, finishing, () => show('leases to expire and members to catch up'))
  if (isShared) await removeKeys(subject, prefix, plan.onWarning)
  const { injections, misses, untested, problems } = player
  return {
    history,
    injections: injections.sort((one, other) => one.startMs - other.startMs),
    misses,
    untested,
    problems,
    isViolated,
  }
}

/**
 * Limits how often `find` runs. Checking a history blocks the clients, so `find` is skipped until a multiple
 * of its last duration has passed.
 */
function occasionally(clock: Clock, find: () => Promise<boolean>): () => Promise<boolean> {
  let dueMs = 0
  return async () => {
    const startMs = clock.monotonicMs()
    if (startMs < dueMs) return false
    const found = find()
    dueMs = startMs + Math.max(inspectEveryMsMin, (clock.monotonicMs() - startMs) / inspectionShareMax)
    return found
  }
}

async function ticking<T>(clock: Clock, work: Promise<T>, onTick: () => void): Promise<T> {
  const tick = (): void => {
    onTick()
    timer = clock.setTimer(pollMs, tick)
  }
  let timer = clock.setTimer(pollMs, tick)
  return work.finally(() => timer.cancel())
}

async function removeKeys(
  subject: CheckSubject,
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

/** Returns an inconclusive reason if no write succeeded, because such a run cannot detect lost writes. */
function checkProgress({ operations }: History, injections: readonly Injection[]): readonly string[] {
  const last = injections.at(-1)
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
