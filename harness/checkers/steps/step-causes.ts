/**
 * Names the usual mistakes that the evidence of a step shows, each with its remedy. Pure.
 *
 * A client does not know which pod a Service chose for it, so a failed request is explained by what was
 * happening to the pods when it was sent. The rules take turns, and each request is explained only once.
 */
import { isAppliedBy } from '../../../lib/faults/fault.ts'
import type { ContainerStop, PodLife, StepCause } from '../../../lib/trace/step-chart.ts'
import type { TimeSpan } from '../../../lib/trace/trace.ts'
import { clipped, counted, describeDuration, listed } from '../../../lib/trace/wording.ts'
import type { CallAttempt } from '../application-record.ts'
import { keptConnectionClients, type StepsRecord } from './step-record.ts'
import type { StepResult } from './step-results.ts'

/** How much later than an event a watch may deliver it, or a proxy act on it. */
const delayMs = 400
/** The kubelet reports an exit together with the pod's last status, which can take this long. */
const exitReportMs = 1_500
/** Requests whose failures are less far apart belong to one episode. */
const episodeGapMs = 1_500
/** A program that handles SIGTERM may well need this long to exit. */
const shutdownMs = 5_000

const signalRemedy =
  'A shell that is process 1 passes no signal on: start the program with exec. Otherwise handle the signal in the program.'

interface Evidence extends StepResult {
  readonly record: StepsRecord
  /** The pods whose deletion began in the step. */
  readonly stopped: readonly PodLife[]
  /** Takes the failed requests that `matches`, so that no later rule explains them. */
  take(matches: (failure: CallAttempt) => boolean): readonly CallAttempt[]
}

/** The rules about requests come in the order of how much their evidence proves. */
const rules: readonly ((evidence: Evidence) => StepCause | undefined)[] = [
  blockedStep,
  volumeOnNode,
  dataWithoutClaim,
  failedHook,
  killedContainer,
  lingeringPod,
  missingHandover,
  noReadyEndpoint,
  requestsAfterSignal,
  readyTooEarly,
  cutConnections,
]

export function causesOf(result: StepResult, record: StepsRecord): readonly StepCause[] {
  const { step } = result
  if (result.isStarved) return []
  let unexplained = needsExplanation(result, record) ? result.failures : []
  const take: Evidence['take'] = (matches) => {
    const taken = unexplained.filter(matches)
    unexplained = unexplained.filter((failure) => !matches(failure))
    return taken
  }
  const stopped = record.pods.filter(
    ({ deletedMs = -1 }) => step.startMs <= deletedMs && deletedMs < step.endMs,
  )
  return rules
    .map((rule) => rule({ ...result, record, stopped, take }))
    .filter((cause) => cause !== undefined)
}

/**
 * A crash, a partition or a starved machine fails requests by itself, and so does a secondary. If a step has
 * failed for another reason, its failed requests are not the cause.
 */
function needsExplanation({ step, result, problems }: StepResult, { clients }: StepsRecord): boolean {
  if (clients === 'replicas' || !step.kinds.every((kind) => isAppliedBy('application', { kind })))
    return false
  return (
    result === 'held' || problems.some(({ checker }) => checker === 'failed-requests' || checker === 'outage')
  )
}

/** Replication would have kept a write from before the step, so only such a loss points at the storage. */
function dataWithoutClaim({ step, lost, stopped }: Evidence): StepCause | undefined {
  const earlier = lost.filter(({ acknowledgedMs }) => acknowledgedMs < step.startMs)
  if (earlier.length === 0 || stopped.length === 0 || stopped.some(({ hasClaim }) => hasClaim))
    return undefined
  return {
    name: 'no-claim',
    evidence: `The step lost ${counted(earlier.length, 'write')} from before it began, and ${namesOf(stopped)} mounted no PersistentVolumeClaim.`,
    remedy: 'Keep the data in a claim. An emptyDir and the files of a container are deleted with their pod.',
  }
}

function blockedStep({ step: { stuck = '' } }: Evidence): StepCause | undefined {
  if (/eviction of \S+ is refused.*disruption budget/i.test(stuck))
    return {
      name: 'eviction-refused',
      evidence: 'A PodDisruptionBudget allows no eviction, so the drain never ends.',
      remedy: 'Set maxUnavailable: 1 in the budget, or run more replicas than its minAvailable.',
    }
  // The messages of the scheduler have no codes.
  if (/ReadWriteOncePod|volume node affinity/.test(stuck))
    return {
      name: 'volume-in-use',
      evidence:
        'The new pod cannot run where its volume is while the old pod is there, and the old pod waits for the new one.',
      remedy: 'Use the strategy Recreate, or a StatefulSet with a claim for each pod.',
    }
  if (/anti-affinity|free ports|topology spread|Insufficient/.test(stuck))
    return {
      name: 'no-free-node',
      evidence: 'No node can take the new pod while the old ones are running.',
      remedy:
        'Set maxSurge: 0 and maxUnavailable: 1, relax the rule that the scheduler names, or add a node.',
    }
  return undefined
}

function volumeOnNode({ step: { waitedForNode }, result, take }: Evidence): StepCause | undefined {
  if (waitedForNode === undefined || result === 'held') return undefined
  const evidence = `An evicted pod could run on no other node, and stayed Pending until the drain had ended (${waitedForNode})`
  if (!waitedForNode.includes('volume node affinity'))
    return {
      name: 'no-free-node',
      evidence,
      remedy: 'Relax the rule that the scheduler names, or add a node.',
    }
  take(() => true)
  return {
    name: 'volume-on-node',
    evidence,
    remedy:
      'A local volume ties its pod to one node. Run replicas on other nodes, or use storage that can move.',
  }
}

function failedHook({ stopped }: Evidence): StepCause | undefined {
  const pods = stopped.filter(({ hookFailure }) => hookFailure !== undefined && !isHookTooLong(hookFailure))
  if (pods[0] === undefined) return undefined
  return {
    name: 'hook-failed',
    evidence: `The preStop hook of ${namesOf(pods)} failed, and the container was stopped without it: ${clipped(`${pods[0].hookFailure}`, 300)}`,
    remedy: "Run the hook's command with kubectl exec. The image may lack its shell or its program.",
  }
}

function isHookTooLong(message: string): boolean {
  return /grace period expired|timed out|was cancelled/.test(message)
}

function killedContainer({ stopped, take }: Evidence): StepCause | undefined {
  const slow = stopped.filter(({ hookFailure }) => hookFailure !== undefined && isHookTooLong(hookFailure))
  if (slow[0])
    return {
      name: 'hook-too-long',
      evidence: `The preStop hook of ${namesOf(slow)} used up the grace period of ${describeDuration(slow[0].graceMs)}.`,
      remedy: 'Shorten the hook, or raise terminationGracePeriodSeconds.',
    }
  const pods = stopped.filter(({ containers }) => containers.some(isKilled))
  const killed = pods.flatMap(({ containers }) => containers.filter(isKilled))
  if (pods[0] === undefined) return undefined
  const cut = take(
    (failure) =>
      isKept(failure) &&
      killed.some(({ killedMs = 0 }) => Math.abs(failure.returnMs - killedMs) < exitReportMs),
  )
  const harm = cut.length > 0 ? `, which cut ${counted(cut.length, 'request')}` : ''
  return {
    name: 'sigterm-ignored',
    evidence: `In ${namesOf(pods)}, ${listed(killed.map(({ name }) => name))} did not exit after ${killed[0]?.signal ?? 'SIGTERM'}, and got SIGKILL at the end of the grace period of ${describeDuration(pods[0].graceMs)}${harm}.`,
    remedy: signalRemedy,
  }
}

/** A `stepTime` below the grace period ends the step before the SIGKILL that `killedContainer` looks for. */
function lingeringPod({ step, stopped }: Evidence): StepCause | undefined {
  if (step.stuck === undefined) return undefined
  if (stopped.some(({ containers }) => containers.some(isKilled))) return undefined
  const stuckMs = step.startMs + step.tookMs
  for (const { name, containers, goneMs = Infinity } of stopped) {
    const running = containers.filter(({ exitMs = goneMs }) => exitMs > stuckMs)
    // A container without a signal is still in its preStop hook, and may be the only one that keeps the pod.
    const waitedMs = stuckMs - Math.max(...running.map(({ signalMs = Infinity }) => signalMs))
    if (running[0] === undefined || waitedMs < shutdownMs) continue
    return {
      name: 'sigterm-ignored',
      evidence: `${name} was still running ${describeDuration(waitedMs)} after ${running[0].signal ?? 'SIGTERM'}, when the step's time was up.`,
      remedy: signalRemedy,
    }
  }
  return undefined
}

function missingHandover({ stopped, result, record, take }: Evidence): StepCause | undefined {
  if (result !== 'violated') return undefined
  for (const pod of stopped) {
    const signalMs = Math.min(...pod.containers.map(({ signalMs = Infinity }) => signalMs))
    const wasPrimary = pod.primary.some(
      ({ startMs, endMs = Infinity }) => startMs <= Number(pod.deletedMs) && Number(pod.deletedMs) <= endMs,
    )
    const successors = record.pods
      .flatMap(({ primary }) => primary)
      .filter(({ startMs }) => startMs > Number(pod.deletedMs))
    const vacantMs = Math.min(...successors.map(({ startMs }) => startMs)) - signalMs
    if (!wasPrimary || !(vacantMs > roleDelayMs)) continue
    take(() => true)
    const end = Number.isFinite(vacantMs) ? `${describeDuration(vacantMs)} later` : 'never'
    return {
      name: 'no-handover',
      evidence: `${pod.name} was still the primary when it was told to stop, and the next primary appeared ${end}.`,
      remedy:
        'Hand the role to a secondary in a preStop hook, and let the hook wait until that has happened.',
    }
  }
  return undefined
}

/** The roles are sampled about every two seconds. */
const roleDelayMs = 4_000

function noReadyEndpoint(evidence: Evidence): StepCause | undefined {
  const { record, step, stopped, take } = evidence
  for (const service of new Set(stopped.flatMap(({ endpoints }) => endpoints.map((span) => span.service)))) {
    const gap = longestGapOf(record.pods, service, step)
    if (gap === undefined) continue
    const endMs = gap.endMs + record.endpointLagMs + delayMs
    const isInGap = ({ callMs }: CallAttempt): boolean =>
      gap.startMs + record.endpointLagMs <= callMs && callMs <= endMs
    if (take(isInGap).length === 0) continue
    return {
      name: 'no-ready-endpoint',
      evidence: `The Service ${service} had no ready pod for ${describeDuration(gap.endMs - gap.startMs)}.`,
      remedy:
        remediesOfGap[step.kinds[0] ?? ''] ??
        'Run at least two replicas, or roll out with maxUnavailable: 0 and maxSurge: 1.',
    }
  }
  return undefined
}

const remediesOfGap: Readonly<Record<string, string>> = {
  drain:
    'Run at least two replicas, spread them over nodes, and add a PodDisruptionBudget with maxUnavailable: 1.',
  delete: 'Run at least two replicas.',
}

function longestGapOf(pods: readonly PodLife[], service: string, step: TimeSpan): TimeSpan | undefined {
  const spans = pods.flatMap(({ endpoints }) => endpoints).filter((span) => span.service === service)
  const gaps = spans
    .map(({ endMs = Infinity }) => endMs)
    .filter((atMs) => step.startMs <= atMs && atMs < step.endMs)
    .filter((atMs) => !spans.some(({ startMs, endMs = Infinity }) => startMs <= atMs && atMs < endMs))
    .map((atMs) => ({
      startMs: atMs,
      endMs: Math.min(step.endMs, ...spans.map(({ startMs }) => startMs).filter((ms) => ms > atMs)),
    }))
  const [longest] = gaps.sort((a, b) => b.endMs - b.startMs - (a.endMs - a.startMs))
  return longest && longest.endMs - longest.startMs > delayMs ? longest : undefined
}

function requestsAfterSignal({ stopped, record, take }: Evidence): StepCause | undefined {
  const windows = stopped
    .filter(({ endpoints }) => endpoints.length > 0)
    .map((pod) => {
      const signalled = pod.containers.filter(({ killedMs }) => killedMs === undefined)
      const removedMs = Math.max(...pod.endpoints.map(({ endMs = Infinity }) => endMs))
      const startMs = Math.min(...signalled.map(({ signalMs = Infinity }) => signalMs))
      return { pod, startMs, endMs: removedMs + record.endpointLagMs }
    })
    .filter(({ startMs, endMs }) => startMs < endMs + delayMs)
  const isIn = (span: TimeSpan, { callMs }: CallAttempt): boolean =>
    span.startMs - delayMs <= callMs && callMs <= span.endMs + delayMs
  const failures = take((failure) => windows.some((window) => isIn(window, failure)))
  if (failures.length === 0) return undefined
  // A failed hook has been named already.
  if (windows.every(({ pod }) => pod.hookFailure !== undefined)) return undefined
  const pods = windows
    .filter((window) => failures.some((failure) => isIn(window, failure)))
    .map(({ pod }) => pod)
  const seconds = Math.max(5, Math.ceil((2 * record.endpointLagMs) / 1000))
  return {
    name: 'requests-after-sigterm',
    evidence: `${counted(failures.length, 'request')} failed after SIGTERM, while the proxies still sent connections to ${namesOf(pods)}.`,
    remedy: pods.some(({ hasPreStop }) => hasPreStop)
      ? `Make the preStop hook last at least ${seconds} s, so that the pod serves until every proxy has dropped it.`
      : `Keep serving until every proxy has dropped the pod: give its container lifecycle: {preStop: {sleep: {seconds: ${seconds}}}}.`,
  }
}

/** The evidence is an episode of failed new connections that begins when the proxies add a new pod. */
function readyTooEarly({ record, step, failures, take }: Evidence): StepCause | undefined {
  // A database's writes also fail during a failover, which often begins when a new pod is ready.
  if (record.pods.some(({ primary }) => primary.length > 0)) return undefined
  const episodes = record.pods
    .filter(({ createdMs }) => step.startMs <= createdMs && createdMs < step.endMs)
    .map((pod) => {
      const startMs = (pod.endpoints[0]?.startMs ?? Infinity) + record.endpointLagMs - delayMs
      let endMs = startMs
      for (const { callMs, returnMs } of failures.filter((failure) => !isKept(failure)))
        if (startMs <= callMs && callMs <= endMs + episodeGapMs) endMs = returnMs
      return { pod, startMs, endMs }
    })
    .filter(({ startMs, endMs }) => endMs > startMs)
  const taken = take(({ callMs }) =>
    episodes.some(({ startMs, endMs }) => startMs <= callMs && callMs <= endMs),
  )
  if (taken.length === 0) return undefined
  const pods = episodes.map(({ pod }) => pod)
  return {
    name: 'ready-too-early',
    evidence: `${namesOf(pods)} became Ready before answering: ${counted(taken.length, 'request')} failed as soon as the proxies used the new endpoint.`,
    remedy: pods.some(({ hasReadinessProbe }) => hasReadinessProbe)
      ? 'Make the readinessProbe succeed only when the program can serve the same requests as its clients send.'
      : 'Give the container a readinessProbe. Without one, a pod is Ready as soon as its process has started.',
  }
}

function cutConnections({ stopped, take }: Evidence): StepCause | undefined {
  const isCutBy = ({ containers, goneMs = Infinity }: PodLife, failure: CallAttempt): boolean =>
    isKept(failure) &&
    containers.some(
      ({ signalMs = Infinity, exitMs = goneMs }) =>
        signalMs - delayMs <= failure.returnMs && failure.callMs <= exitMs + delayMs,
    )
  const failures = take((failure) => stopped.some((pod) => isCutBy(pod, failure)))
  if (failures.length === 0) return undefined
  const pods = stopped.filter((pod) => failures.some((failure) => isCutBy(pod, failure)))
  return {
    name: 'connections-cut',
    evidence: `${namesOf(pods)} closed connections that were in use after SIGTERM, which failed ${counted(failures.length, 'request')}. A kept connection stays with its pod, however long preStop takes.`,
    remedy:
      'After SIGTERM, answer with "Connection: close" for a moment, and finish the open requests before exiting.',
  }
}

function isKilled({ killedMs }: ContainerStop): boolean {
  return killedMs !== undefined
}

function isKept({ client }: CallAttempt): boolean {
  return keptConnectionClients.some((name) => name === client)
}

function namesOf(pods: readonly PodLife[]): string {
  return listed(pods.map(({ name }) => name))
}
