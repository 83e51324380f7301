/**
 * Runs an operation: observe, plan one step, perform it, record it, and again until the plan has no step.
 *
 *     preparation steps ──▶ commit ──▶ other steps ──▶ done
 *     a failure undoes them   one rename   a failure leaves the entry, and the supervisor continues it
 *                             of the journal
 *
 * A crash can come between a step and its record, so every step must be safe to repeat.
 */
import { assert, AssertionFailed, messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { FilesError } from '../../lib/platform/files.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { CliError, describeError, type Fix } from '../../lib/component/cli-error.ts'
import { fullDiskError } from '../host/messages/disk-errors.ts'
import { intentSubjectOf, intentTitleOf } from '../state/directory/intent.ts'
import { type JournalEntry, Journal, type JournalProgress } from '../state/directory/journal.ts'
import { defaultStepTimeoutMs, type OperationStep, type Wait, waitFor } from './step.ts'
import type { StoreLock } from './store-lock.ts'

export interface ClusterOperation<Facts, S extends OperationStep> {
  /** `callTimeoutMs` is for each request to another process. */
  observe(callTimeoutMs: number): Promise<Facts>
  /** Pure. Undefined when nothing is left to do. @throws CliError if the goal cannot be reached */
  plan(facts: Facts, progress: JournalProgress): S | Wait | undefined
  /** A CliError or a disk error ends the attempt, and a failed assertion the process. Others are retried. */
  perform(step: S, callTimeoutMs: number): Promise<void>
  /** Reverts the preparation steps. Returns a description of the state in which that leaves the cluster. */
  undo?(progress: JournalProgress): Promise<string>
}

export interface OperationAttempt {
  readonly platform: Pick<Platform, 'clock' | 'files' | 'disk' | 'log' | 'fatal'>
  readonly dir: string
  readonly signal: AbortSignal
  /** Overrides the timeout of every step. */
  readonly timeoutMs?: number | undefined
  /** Excludes the operations of other machines. The attempt releases it. */
  readonly lock?: StoreLock | undefined
}

const pollMs = 150
/**
 * The initial timeout of a call. It doubles after every two timeouts, so that a slow machine does not keep
 * repeating a call that cannot finish in time.
 */
const firstCallTimeoutMs = 5_000

/** @throws CliError, which says in what state the cluster is */
export async function runOperation<Facts, S extends OperationStep>(
  attempt: OperationAttempt,
  entry: JournalEntry,
  operation: ClusterOperation<Facts, S>,
): Promise<void> {
  const journal = new Journal(attempt.platform, attempt.dir)
  const run = new Run(attempt, journal, entry)
  try {
    journal.record(entry)
    await run.untilDone(operation)
    forget(journal, entry)
  } catch (error) {
    sometimes('operations: an operation fails after its commit', run.entry.isCommitted)
    const state = run.entry.isCommitted ? undefined : await undoOperation(attempt, run.entry, operation)
    throw failureOf(attempt, run.entry, { error, state })
  } finally {
    await attempt.lock?.release()
  }
}

/** Returns a description of the cluster's state. If this fails, the entry stays and is undone later. */
export async function undoOperation(
  { platform, dir }: OperationAttempt,
  entry: JournalEntry,
  operation: Pick<ClusterOperation<unknown, OperationStep>, 'undo'>,
): Promise<string> {
  // After the commit, an undo could delete the only copy of the data.
  assert(
    !entry.isCommitted || !operation.undo,
    () => `${intentTitleOf(entry.intent)} is undone after its commit`,
  )
  try {
    const state = await operation.undo?.(entry)
    forget(new Journal(platform, dir), entry)
    return state ?? 'nothing has changed'
  } catch (error) {
    return `no data has changed, but cleaning up failed too: ${describeError(error)}`
  }
}

function forget(journal: Journal, { intent }: JournalEntry): void {
  journal.drop((other) => intentSubjectOf(other) === intentSubjectOf(intent))
}

class Run {
  entry: JournalEntry
  readonly #attempt: OperationAttempt
  readonly #journal: Journal
  /** By step: the time spent on it since the last progress. */
  readonly #spentMs = new Map<string, number>()
  #slowCalls = 0

  constructor(attempt: OperationAttempt, journal: Journal, entry: JournalEntry) {
    this.entry = entry
    this.#attempt = attempt
    this.#journal = journal
  }

  async untilDone<Facts, S extends OperationStep>(operation: ClusterOperation<Facts, S>): Promise<void> {
    const { platform, signal, lock } = this.#attempt
    const { clock } = platform
    for (;;) {
      signal.throwIfAborted()
      const startMs = clock.monotonicMs()
      const callTimeoutMs = firstCallTimeoutMs * 2 ** Math.min(Math.floor(this.#slowCalls / 2), 3)
      let step: S | Wait = waitFor('the store')
      let found: string | undefined
      try {
        const next =
          (await lock?.hold(callTimeoutMs)) ??
          operation.plan(await operation.observe(callTimeoutMs), this.entry)
        if (next === undefined) return
        step = next
        if (isWait(next)) found = next.found
        else if (await this.#perform(next, () => operation.perform(next, callTimeoutMs))) continue
      } catch (error) {
        if (error instanceof AssertionFailed) platform.fatal(error)
        if ([CliError, FilesError, AssertionFailed].some((type) => error instanceof type)) throw error
        found = messageOf(error)
      }
      if (clock.monotonicMs() - startMs >= callTimeoutMs) this.#slowCalls += 1
      await sleep(clock, pollMs, signal)
      this.#charge(step, clock.monotonicMs() - startMs, found)
    }
  }

  /**
   * Performs a step, and returns true if it had not been completed before. Repeating a completed step does
   * not count as progress.
   */
  async #perform(step: OperationStep, perform: () => Promise<void>): Promise<boolean> {
    this.#attempt.signal.throwIfAborted()
    if (!step.isPreparation && !this.entry.isCommitted) this.#record({ isCommitted: true })
    this.#attempt.platform.log.info('step', { operation: intentTitleOf(this.entry.intent), step: step.name })
    await perform()
    const { completed } = this.entry
    if (completed.includes(step.name)) return false
    this.#record({ completed: [...completed, step.name] })
    this.#spentMs.clear()
    return true
  }

  #record(progress: Partial<JournalProgress>): void {
    const entry = { ...this.entry, ...progress }
    this.#journal.record(entry)
    this.entry = entry
  }

  /** @throws CliError E_TIMEOUT */
  #charge(step: OperationStep | Wait, elapsedMs: number, found: string | undefined): void {
    const spentMs = (this.#spentMs.get(step.name) ?? 0) + elapsedMs
    this.#spentMs.set(step.name, spentMs)
    const { timeoutMs, platform } = this.#attempt
    const limitMs = timeoutMs ?? stretchMs(step.timeoutMs ?? defaultStepTimeoutMs, platform.clock.slowdown())
    if (spentMs < limitMs) return
    const what = isWait(step) ? step.name.replace('wait', 'waiting') : `trying to ${step.name}`
    throw new CliError({
      code: 'E_TIMEOUT',
      message: `timed out after ${limitMs / 1000} s ${what}`,
      found,
      fixes: (isWait(step) && step.fixes) || [],
    })
  }
}

function isWait(step: OperationStep): step is Wait {
  return step.kind === 'wait'
}

/** `state` describes the cluster after the undo. It is undefined for a failure after the commit. */
function failureOf(
  { dir }: OperationAttempt,
  { intent }: JournalEntry,
  { error, state }: { readonly error: unknown; readonly state: string | undefined },
): CliError {
  const cause = asCliError(error, dir)
  // A restore or a join runs without a supervisor, so only the next `skedia up` can continue it.
  const isOffline = intent.kind === 'rebuild' && intent.cause !== 'recover'
  const next: Fix =
    state === undefined && isOffline
      ? { command: 'skedia up --detach', why: 'finish it' }
      : { command: 'skedia status' }
  return new CliError({
    code: cause.code,
    exitCode: cause.exitCode,
    message: `${intentTitleOf(intent)} ${state === undefined ? 'has not finished' : 'failed'}`,
    found: `${describeError(cause)}; ${state ?? 'it is recorded, and continues when the cause is gone'}`,
    fixes:
      isOffline && state !== undefined
        ? cause.fixes
        : [
            ...cause.fixes.filter(
              ({ command, why }) => command !== next.command || (why && why !== next.why),
            ),
            next,
          ],
    cause: error,
  })
}

export function asCliError(error: unknown, dir: string): CliError {
  if (error instanceof CliError) return error
  return (
    fullDiskError(error, dir) ??
    new CliError({ code: 'E_OPERATION', message: messageOf(error), cause: error })
  )
}
