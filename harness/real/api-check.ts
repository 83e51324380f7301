/**
 * Checks a running cluster through the Kubernetes API, with the users, audit and convergence conditions of
 * the simulation. It writes only in namespaces of its own, and deletes them at the end.
 */
import { eventsSince, readRecords } from '../../lib/trace/records.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { ApiError } from '../../lib/api/meta/status.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { type ApiBackend, isDefiniteFailure } from '../../lib/client/model/api-backend.ts'
import type { ObjectChange } from '../../lib/client/model/object-log.ts'
import { ProgressProbe } from '../../lib/faults/progress/progress-probe.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, sleep, withDeadline } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { seededRandom, uuid } from '../../lib/platform/random.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { checkLinearizable } from '../checkers/linearizable.ts'
import {
  mergeVerdicts,
  verdictOf,
  type Violate,
  type Violation,
  type ViolationDetails,
} from '../checkers/verdict.ts'
import type { HistoryOperation } from '../history/history.ts'
import type { RequestCounts, Run } from '../checkers/run.ts'
import type { Injection } from '../../lib/faults/fault.ts'
import { findPendingWork, monitorInvariants } from '../checkers/invariants/monitor.ts'
import { Audit } from '../checkers/audit/audit.ts'
import { type UserAction, inOwnNamespace, sampleActions } from '../workloads/actions.ts'
import { deploymentsWorkload, replicaSetsWorkload, statefulSetsWorkload } from '../workloads/applications.ts'
import { ownershipWorkload } from '../workloads/policies.ts'
import { objectsWorkload } from '../workloads/requests.ts'
import { Users } from '../workloads/users.ts'
import { injectApiFaults } from './api-faults.ts'
import { apiFamilies } from './plan.ts'
import { ApiHistory } from './api-history.ts'
import type { CheckPlan } from './run-check.ts'
import type { ApiSubject } from './running-api.ts'
import { StoreWitness } from './store-witness.ts'

type CheckPlatform = Pick<Platform, 'files' | 'clock' | 'random' | 'log' | 'network'>

const applications = [deploymentsWorkload, replicaSetsWorkload, statefulSetsWorkload, ownershipWorkload]
const components = [...new Set(applications.flatMap(({ controllers }) => controllers))]
/** The requests are limited because every response is kept in memory until the end. */
const requestsMax = 10_000
const violationsMax = 10
const setUpMsMax = 60_000
/** A controller that has missed both the creation and the deletion of a pod waits five minutes for it. */
const convergeMsMax = 400_000
const waitAfterViolationMsMax = 10_000
const pollMs = 200

export function runApiCheck(platform: CheckPlatform, subject: ApiSubject, plan: CheckPlan): Promise<Run> {
  const zeroMs = platform.clock.monotonicMs()
  const clock: Clock = { ...platform.clock, monotonicMs: () => platform.clock.monotonicMs() - zeroMs }
  return new ApiCheck({ ...platform, clock }, subject, plan).run()
}

class ApiCheck {
  readonly #platform: CheckPlatform
  readonly #subject: ApiSubject
  readonly #plan: CheckPlan
  readonly #prefix: string
  readonly #witness: StoreWitness
  readonly #audit: Audit
  readonly #users: Users
  readonly #history: ApiHistory
  readonly #probe: ProgressProbe
  readonly #tasks = new TaskGroup((error) => this.#inconclusiveReasons.push(messageOf(error)))
  readonly #violations: Violation[] = []
  readonly #inconclusiveReasons: string[] = []
  readonly #injections: Injection[] = []
  readonly #counts = { ok: 0, failed: 0, unknown: 0, watches: 0 } satisfies RequestCounts
  /** Stays empty if the watch of the store has ended early, because reads may have seen later writes. */
  #operations: readonly HistoryOperation[] = []

  constructor(platform: CheckPlatform, subject: ApiSubject, plan: CheckPlan) {
    const { clock } = platform
    const prefix = `skedia-check-${uuid(platform.random).slice(0, 8)}-`
    const witness = new StoreWitness(clock, subject.store)
    const { objects } = witness
    const violate: Violate = (...violation) => this.#violate(...violation)
    this.#platform = platform
    this.#subject = subject
    this.#plan = plan
    this.#prefix = prefix
    this.#witness = witness
    this.#probe = new ProgressProbe(platform, subject.progressOptions)
    this.#history = new ApiHistory(clock)
    this.#audit = new Audit({
      objects,
      violate,
      isClosed: (change) => isClosed(change, prefix),
      laterCeiling: () => witness.ceiling(),
    })
    monitorInvariants({ objects, violate, components: [], wallMs: () => clock.wallMs(), horizonMs: () => 0 })
    const audited = (client: ComponentClient, index: number): ComponentClient =>
      this.#audit.client(
        client,
        () => ({ author: 'user', process: `client ${index + 1}` }),
        (backend) => this.#history.recording(this.#counting(backend), `c${index + 1}`),
      )
    this.#users = new Users({
      platform,
      objects,
      prefix,
      signal: this.#tasks.signal,
      clients: subject.clients.map(audited),
      actions: actionsOf(plan),
      check: (checker, what, find) => this.#audit.check(checker, what, find),
    })
  }

  async run(): Promise<Run> {
    const { signal, command } = this.#plan
    const startRevision = await this.#witness.readRevision()
    this.#tasks.run('witness', (ended) => this.#witness.run(this.#prefix, startRevision, ended))
    await this.#play().catch((error: unknown) => {
      if (!signal.aborted) this.#inconclusiveReasons.push(messageOf(error))
    })
    if (signal.aborted) this.#inconclusiveReasons.push('the run was interrupted')
    await this.#tasks.close()
    await this.#cleanUp()
    for (const crash of await this.#subject.crashes()) this.#violate('processes', crash)
    if (this.#users.successCount === 0) this.#inconclusiveReasons.push('no action succeeded')
    const { files, clock } = this.#platform
    const operations = this.#operations
    return {
      title: this.#subject.title,
      command,
      history: { operations, watches: [], startRevision, isShared: true, stalls: [] },
      checkOptions: {},
      requests: this.#counts,
      strikes: this.#injections,
      samples: [],
      record: {
        events: eventsSince(
          readRecords(files, this.#subject.electionsDir),
          clock.wallMs() - clock.monotonicMs(),
        ),
      },
      verdict: mergeVerdicts([
        verdictOf(this.#violations, this.#inconclusiveReasons),
        checkLinearizable(operations),
      ]),
      log: this.#subject.logLines(),
    }
  }

  async #play(): Promise<void> {
    const { clock } = this.#platform
    const { timeMs, seed, signal, onProgress } = this.#plan
    const users = this.#users
    await this.#within(setUpMsMax, 'create the namespaces', users.setUp())
    await this.#probe.start()
    const leaseMs = await this.#leaderLeaseMs()
    const startMs = clock.monotonicMs()
    let isInjecting = true
    let waitingFor = 'the remaining faults'
    this.#tasks.run('progress', async (ended) => {
      for (; !ended.aborted; await sleep(clock, pollMs)) {
        const fraction = (clock.monotonicMs() - startMs) / timeMs
        onProgress({ fraction, count: this.#counts.ok, waitingFor: fraction > 1 ? waitingFor : undefined })
      }
    })
    const onInjection = (injection: Injection): void => {
      this.#injections.push(injection)
      this.#plan.onInjection(injection)
    }
    const families = apiFamilies.filter((family) => this.#plan.families.includes(family))
    const { control } = this.#subject
    const faults = { clock, signal, families, onInjection, control, endMs: startMs + timeMs }
    const injecting = injectApiFaults({
      ...faults,
      leaseMs,
      isViolated: () => this.#violations.length > 0,
      hasMachines: this.#subject.hasMachines,
      probe: this.#probe,
      onViolation: (checker, message) => this.#violate(checker, message),
      random: seededRandom(BigInt(seed)),
    }).finally(() => {
      isInjecting = false
    })
    const acting = await this.#startActions(startMs, () => isInjecting)
    this.#inconclusiveReasons.push(...(await injecting))
    await this.#probe.stop()
    if (this.#probe.lostWrites > 0) this.#violate('API writes', 'a write of the progress probe was lost')
    waitingFor = 'the last requests'
    await this.#within(
      this.#violations.length > 0 ? waitAfterViolationMsMax : timeMs + convergeMsMax,
      'finish the requests',
      Promise.all(acting).then(() => users.finish()),
    )
    waitingFor = 'the controllers to converge'
    const findProblem = () =>
      this.#violations.length > 0
        ? undefined
        : (users.findProblem() ?? findPendingWork(this.#witness.objects, components, clock.wallMs()))
    const problem = await this.#waitFor(convergeMsMax, findProblem)
    // This is not a violation, because pods may also be held up by a lack of capacity or by a slow machine.
    if (problem)
      this.#inconclusiveReasons.push(
        `the cluster did not converge within ${convergeMsMax / 1000} s: ${problem}`,
      )
    await this.#waitForLog()
  }

  /** Starts the actions one second at a time, and none after a violation. */
  async #startActions(startMs: number, isInjecting: () => boolean): Promise<readonly Promise<void>[]> {
    const { clock } = this.#platform
    const { timeMs, seed, signal } = this.#plan
    const planned = actionsOf(this.#plan)
    const acting: Promise<void>[] = []
    for (let second = 0; !signal.aborted && this.#violations.length === 0; await sleep(clock, pollMs)) {
      const isLate = second * 1000 > timeMs
      if (isLate && !isInjecting()) break
      if (clock.monotonicMs() + pollMs < startMs + second * 1000) continue
      // On a slow machine the faults outlast the planned actions. Generate more requests, so that no fault
      // hits an idle cluster.
      const actions = isLate
        ? requestsOf({ ...this.#plan, timeMs: 1000, seed: seed + second })
        : planned.filter(({ atMs }) => Math.floor(Math.min(atMs, timeMs) / 1000) === second)
      const work = this.#users.act(isLate ? clock.monotonicMs() : startMs, actions)
      work.catch(() => {})
      acting.push(work)
      second += 1
    }
    return acting
  }

  async #leaderLeaseMs(): Promise<number> {
    const { items = [] } = (await this.#subject.clients.at(-1)?.resource(leases, 'kube-system').list()) ?? {}
    const held = items.filter(({ metadata }) => /^kube-(scheduler|controller-manager)$/.test(metadata.name))
    return 1000 * Math.max(0, ...held.map(({ spec }) => spec.leaseDurationSeconds ?? 0))
  }

  /** Ends the audit, once the watch of the store has every change that a response can have shown. */
  async #waitForLog(): Promise<void> {
    const finish = this.#audit.stop()
    const isCaughtUp = this.#witness.caughtUp()
    const lag = await this.#waitFor(setUpMsMax, () =>
      isCaughtUp() ? undefined : 'the watch of the store is behind',
    )
    if (lag) {
      this.#inconclusiveReasons.push(lag)
      return
    }
    finish()
    this.#operations = this.#history.operations(this.#witness.objects)
  }

  /**
   * Polls `find` until it reports no problem, and returns the problem that remains after `timeMs`.
   * @throws if the check is interrupted, or the watch of the store has failed
   */
  async #waitFor(timeMs: number, find: () => string | undefined): Promise<string | undefined> {
    const { clock } = this.#platform
    for (const endMs = clock.monotonicMs() + timeMs; ; await sleep(clock, pollMs, this.#plan.signal)) {
      if (this.#witness.failure !== undefined) throw new Error(this.#witness.failure)
      const problem = find()
      if (problem === undefined || clock.monotonicMs() > endMs) return problem
    }
  }

  #within(timeoutMs: number, attempted: string, work: Promise<void>): Promise<void> {
    work.catch(() => {})
    return withDeadline(
      { clock: this.#platform.clock, timeoutMs, attempted, parent: this.#plan.signal },
      (signal) => untilAborted(work, signal),
    )
  }

  async #cleanUp(): Promise<void> {
    await this.#probe.close().catch((error: unknown) => this.#plan.onWarning(messageOf(error)))
    const client = this.#subject.clients.at(-1)?.resource(namespaces)
    try {
      for (const { metadata } of (await client?.list())?.items ?? [])
        if (metadata.name.startsWith(this.#prefix)) await client?.delete(metadata.name)
      // After an interruption, objects may still have the users' finalizer.
      await this.#users.release()
    } catch (error) {
      this.#plan.onWarning(`the namespaces ${this.#prefix}* may be left in the cluster: ${messageOf(error)}`)
    }
  }

  #violate(checker: string, message: string, details?: ViolationDetails): void {
    if (this.#violations.length < violationsMax)
      this.#violations.push({
        ...details,
        checker,
        message,
        atMs: this.#platform.clock.monotonicMs(),
        operations: [],
      })
  }

  #counting(backend: ApiBackend): ApiBackend {
    const counts = this.#counts
    const count = async <T>(request: Promise<T>): Promise<T> => {
      try {
        const response = await request
        counts.ok += 1
        return response
      } catch (error) {
        counts[
          error instanceof ApiError && error.code < 500
            ? 'ok'
            : isDefiniteFailure(error)
              ? 'failed'
              : 'unknown'
        ] += 1
        throw error
      }
    }
    return {
      get: (...request) => count(backend.get(...request)),
      list: (...request) => count(backend.list(...request)),
      write: (write) => count(backend.write(write)),
      watch: (...request) => {
        counts.watches += 1
        return backend.watch(...request)
      },
    }
  }
}

/** Requests stay in the check's namespaces, because only the changes in those are recorded. */
function requestsOf({ timeMs, clients, seed }: CheckPlan): readonly UserAction[] {
  const bursts = Math.ceil(Math.min(timeMs / 150, requestsMax / clients))
  const options = { startMs: 0, endMs: timeMs, workloads: [objectsWorkload], bursts, burstMax: clients }
  return sampleActions(options, seed).map(inOwnNamespace)
}

function actionsOf(plan: CheckPlan): readonly UserAction[] {
  const bursts = Math.ceil(Math.min(plan.timeMs / 3000, 100))
  const options = { startMs: 0, endMs: plan.timeMs, workloads: applications, bursts, burstMax: 2 }
  return [...requestsOf(plan), ...sampleActions(options, plan.seed)]
}

/**
 * Whether only the check's clients can have made a change. Controllers write ConfigMaps only to publish the
 * root certificate and to remove the garbage collector's finalizers.
 */
function isClosed({ kind, key, before }: ObjectChange, prefix: string): boolean {
  const isCollected = before?.metadata.finalizers?.some(
    (name) => name === 'orphan' || name === 'foregroundDeletion',
  )
  return (
    kind.kind === 'ConfigMap' &&
    key.startsWith(`${prefix}${objectsWorkload.name}`) &&
    !key.endsWith('/kube-root-ca.crt') &&
    !isCollected
  )
}
