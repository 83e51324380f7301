/**
 * `Application.test` for a list of steps, a schedule with roles or planned disruptions, or clients in a pod.
 */
import { services } from '../../../lib/api/core/service.ts'
import type { Schedule } from '../../../lib/faults/fault.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { CallAttempt } from '../../checkers/application-record.ts'
import type { Run } from '../../checkers/run.ts'
import { describeErrors } from '../../checkers/steps/step-results.ts'
import { ApplicationRun } from '../application/application-run.ts'
import { replicaKey } from '../application/pod-observer.ts'
import type { RecorderOptions } from '../application/recorder.ts'
import type { ApplicationReplicas } from '../application/replicas.ts'
import { untilClientWorks } from '../application/waiting.ts'
import {
  type ReplicaClient,
  replicaAccesses,
  type StoreAccess,
  WriteTest,
} from '../application/write-test.ts'
import { ApplicationFaults } from './application-faults.ts'
import type { Disruptions } from './disruptions.ts'
import type { HttpSample } from './http-program.ts'
import { setEndpointLag } from './lagging-endpoints.ts'
import {
  type ClientCommands,
  type HttpRequests,
  type PodClientOptions,
  type PodProgram,
  startCommandClient,
  startHttpClients,
} from './pod-clients.ts'
import { type CheckedSite, type Holdup, holdupOf, StepStuck, untilNoHoldup } from './settling.ts'
import { isSchedule, plannedSteps, type StepPlan } from './step-plan.ts'
import { type StepClients, StepRunner } from './step-runner.ts'

/** Clients that run in a pod. Their `timeoutMs` is 2,000 by default. */
export type PodClient = RecorderOptions &
  Pick<PodClientOptions, 'labels'> &
  ({ readonly http: string | HttpRequests } | ClientCommands)

export interface TestedApplication {
  readonly site: CheckedSite
  readonly replicas: ApplicationReplicas
  readonly disruptions: Disruptions
  /** The acknowledged values of all tests so far. */
  readonly acknowledged: Set<string>
  /** What to add if the application does not work before the first step. */
  readonly advice: readonly string[]
  readonly onProgress?: ((text: string) => void) | undefined
}

/** Clients that work, as far as can be seen without any fault. */
interface StartedClients extends StepClients {
  /** They are called again and again while the steps run. */
  readonly loops: readonly (() => unknown)[]
  /** Makes the last read. */
  finish(isStuck: boolean): Promise<void>
}

type TestRun = ApplicationRun<unknown, unknown>

const podTimeoutMs = 2_000
/**
 * How long the URL may fail after the pods have become ready, as while an ingress controller loads its
 * routes.
 */
const firstSuccessMsMax = 30_000
const steadyMs = 1_000
const relabelMs = 500
const reportMs = 10_000

export function isPodClient(client: object): client is PodClient {
  return 'http' in client || 'image' in client
}

/** @throws Error if the application or its clients do not work before the first step */
export async function testInSteps(
  application: TestedApplication,
  plan: StepPlan | Schedule,
  client: PodClient | (ReplicaClient & RecorderOptions),
): Promise<Run> {
  const { site, replicas, disruptions } = application
  const {
    title,
    timeoutMs = isPodClient(client) ? podTimeoutMs : undefined,
    intervalMs,
    runsDir,
    syncDisks,
  } = client
  const kind = isPodClient(client) ? kindOf(client) : 'replicas'
  if (kind !== 'replicas' && site.internals.settings.runtime !== 'runc')
    throw new RangeError("clients in a pod need a cluster with runtime: 'runc'")
  const planned = await plannedSteps(site, plan, kind)
  const onProgress = isSchedule(plan) ? undefined : plan.onProgress
  await untilSettled(site, onProgress)
  const run: TestRun = new ApplicationRun(
    site.cluster,
    { title, timeoutMs, intervalMs, runsDir, syncDisks },
    replicas,
  )
  const programs: PodProgram[] = []
  try {
    const clients = await startClients({ ...application, onProgress }, run, client, programs)
    const runner = new StepRunner(site, run, clients, isSchedule(plan) ? {} : plan)
    const faults = new ApplicationFaults(site, disruptions)
    await runner.observing(async () => {
      await run.runSteps(
        () => runner.record,
        () => runner.run(faults, planned),
        clients.loops,
      )
      await clients.finish(runner.isStuck)
    })
    return run.result()
  } finally {
    for (const program of programs) await program.close()
    if (!site.internals.closed.aborted) await setEndpointLag(site, 0)
  }
}

/** @throws Error that says what has not settled within the cluster's timeout */
export async function untilSettled(site: CheckedSite, onProgress?: (text: string) => void): Promise<void> {
  const report = throttled(site, onProgress)
  const probe = async (): Promise<Holdup | undefined> => {
    const holdup = await holdupOf(site)
    if (holdup) report(holdup.reason)
    return holdup
  }
  const deadlineMs = site.cluster.nowMs() + site.internals.settings.timeoutMs
  await untilNoHoldup(site, deadlineMs, probe).catch((cause: unknown) => {
    if (!(cause instanceof StepStuck)) throw cause
    throw new Error(`the application does not settle without any step: ${cause.message}`, { cause })
  })
}

/** Reports why a wait is taking long, so that a user who has made a mistake need not await its timeout. */
function throttled({ cluster }: CheckedSite, onProgress?: (text: string) => void): (reason: string) => void {
  let dueMs = cluster.nowMs() + reportMs
  return (reason) => {
    if (cluster.nowMs() < dueMs) return
    dueMs = cluster.nowMs() + reportMs
    onProgress?.(`waiting: ${reason}`)
  }
}

function kindOf(client: PodClient): 'http' | 'commands' {
  if ('http' in client) {
    if (!/^https?:\/\//.test(requestsOf(client)?.url))
      throw new RangeError('http needs a URL, such as http://web:8080')
    return 'http'
  }
  if ([client.image, client.write, client.read].some((field) => typeof field !== 'string'))
    throw new RangeError('a client with an image needs write and read as shell commands')
  return 'commands'
}

function requestsOf({ http }: { readonly http: string | HttpRequests }): HttpRequests {
  return typeof http === 'string' ? { url: http } : http
}

/** Adds what it starts to `programs`, also if it throws. */
async function startClients(
  application: TestedApplication,
  run: TestRun,
  client: PodClient | ReplicaClient,
  programs: PodProgram[],
): Promise<StartedClients> {
  const { site, replicas } = application
  if (!isPodClient(client)) {
    const clients = await prepareWrites(application, run, () => replicaAccesses(replicas, client))
    // A replica's address leads to its new pod only once that has been given the replica's label.
    const relabel = (): Promise<unknown> =>
      replicas
        .findPods()
        .catch(() => {})
        .then(() => site.cluster.sleep(relabelMs))
    return { ...clients, kind: 'replicas', loops: [...clients.loops, relabel] }
  }
  const options = { labels: client.labels, timeoutMs: client.timeoutMs ?? podTimeoutMs }
  if ('http' in client) return startHttp(site, run, { ...options, requests: requestsOf(client) }, programs)
  const program = await startCommandClient(site, client, options)
  programs.push(program)
  let report = throttled(site, application.onProgress)
  const reporting = <T>(name: string, work: Promise<T>): Promise<T> =>
    work.catch((error: unknown) => {
      report(`${name} fails: ${messageOf(error)}`)
      throw error
    })
  const { setup, read } = client
  if (setup !== undefined)
    await untilClientWorks(site.cluster, "the client's setup", () => reporting('setup', program.run(setup)))
  const access: StoreAccess = {
    name: 'client',
    write: (value, signal) => reporting('write', program.write(value, signal)),
    read: (signal) => reporting('read', program.run(read, signal)),
  }
  const clients = await prepareWrites(application, run, () => [access])
  // From now on, failures are results.
  report = () => {}
  return { ...clients, kind: 'commands', program }
}

async function prepareWrites(
  { site, replicas, acknowledged, advice }: TestedApplication,
  run: TestRun,
  accesses: () => readonly StoreAccess[],
): Promise<Omit<StartedClients, 'kind'>> {
  const test = new WriteTest({ cluster: site.cluster, replicas, run, accesses }, acknowledged)
  await test.prepare(advice)
  return {
    loops: test.writers,
    missingValues: () => test.missingValues(),
    finish: (isStuck) => (isStuck ? test.readOnce() : test.finish()),
  }
}

/** Requests count only once all clients have succeeded for a second. */
async function startHttp(
  site: CheckedSite,
  run: TestRun,
  options: PodClientOptions & { readonly requests: HttpRequests },
  programs: PodProgram[],
): Promise<StartedClients> {
  const zeroWallMs = site.internals.platform.clock.wallMs() - run.nowMs()
  const early: CallAttempt[] = []
  let note = (attempt: CallAttempt): unknown => early.push(attempt)
  const onSample = ([client, callMs, returnMs, count, error]: HttpSample): void => {
    const outcome = error === undefined ? 'acknowledged' : 'failed'
    const hasResponse = error === undefined || error.startsWith('HTTP')
    note({
      client,
      isWrite: false,
      callMs: callMs - zeroWallMs,
      returnMs: returnMs - zeroWallMs,
      outcome,
      error,
      hasResponse,
      count,
    })
  }
  const program = await startHttpClients(site, options.requests, options, onSample)
  programs.push(program)
  const isSteady = async (): Promise<Holdup | undefined> => {
    program.requireRunning()
    const failures = early.filter(({ error }) => error !== undefined)
    const sinceMs = (failures.at(-1) ?? early[0])?.returnMs ?? Infinity
    return early.some(({ callMs }) => callMs > sinceMs + steadyMs)
      ? undefined
      : { reason: describeErrors(failures) || 'no response' }
  }
  await untilNoHoldup(site, site.cluster.nowMs() + firstSuccessMsMax, isSteady).catch(
    async (cause: unknown) => {
      if (!(cause instanceof StepStuck)) throw cause
      throw new Error(
        `requests to ${options.requests.url} fail without any step: ${messageOf(cause)}; ${await describeServices(site)}`,
        { cause },
      )
    },
  )
  note = (attempt) => run.noteRequest(attempt)
  return { kind: 'http', program, loops: [], missingValues: async () => [], finish: async () => {} }
}

async function describeServices({ cluster, namespace }: CheckedSite): Promise<string> {
  const { items } = await cluster.client
    .resource(services, namespace)
    .list({ labelSelector: `!${replicaKey}` })
  const addresses = items
    .filter(({ metadata }) => metadata.name !== 'kubernetes')
    .flatMap(({ metadata, spec }) => (spec?.ports ?? []).map(({ port }) => `${metadata.name}:${port}`))
  return addresses.length === 0
    ? `the namespace ${namespace} has no Service`
    : `the Services are ${addresses.join(', ')}`
}
