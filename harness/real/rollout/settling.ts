/**
 * Waits until an application is at rest: its old pods are gone, all others are ready, and its own checks
 * pass.
 */
import { isPodReady, isPodTerminating, podCondition } from '../../../lib/api/core/pod-conditions.ts'
import { ApiError } from '../../../lib/api/meta/status.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { DeadlineExceeded } from '../../../lib/platform/clock.ts'
import { NetworkError } from '../../../lib/platform/network.ts'
import { describePod } from '../../../lib/trace/pod-sentences.ts'
import { counted, describeDuration } from '../../../lib/trace/wording.ts'
import { podStatusEventOf } from '../application/pod-observer.ts'
import type { Replica } from '../application/replicas.ts'
import { type CheckedPod, checkPods, describeChecks, type PodCheck } from './pod-checks.ts'
import { type ApplicationSite, podsAt } from './site.ts'
import { workloadsAt } from './workloads.ts'

/** An application's place, and what its user has said about it. */
export interface CheckedSite extends ApplicationSite {
  readonly primary?: PodCheck | undefined
  readonly settled?: PodCheck | undefined
  /** The replicas with their addresses, for a check that is a function. */
  replicas(): Promise<readonly Replica[]>
}

/** Why a wait goes on. */
export interface Holdup {
  readonly reason: string
  /** Nothing is starting or stopping, so waiting will not help. */
  readonly isBlocked?: boolean
}

/** A step has not ended. The message says why. */
export class StepStuck extends Error {}

const pollMs = 250
/** Each check starts a process in every pod. */
const checkIntervalMs = 750
/** Enough for a controller's retry, and much less than a user would allow a whole step. */
const blockedMsMax = 30_000

/** Calls `probe` until it finds no holdup. @throws StepStuck */
export async function untilNoHoldup(
  { cluster }: ApplicationSite,
  deadlineMs: number,
  probe: () => Promise<Holdup | undefined>,
): Promise<void> {
  let movingMs = cluster.nowMs()
  const attempt = (): Promise<Holdup | undefined> => probe().catch(holdupOfOutage)
  for (let holdup = await attempt(); holdup; holdup = await attempt()) {
    if (!holdup.isBlocked) movingMs = cluster.nowMs()
    if (cluster.nowMs() >= deadlineMs) throw new StepStuck(holdup.reason)
    if (cluster.nowMs() - movingMs >= blockedMsMax)
      throw new StepStuck(`${holdup.reason} (nothing has changed for ${describeDuration(blockedMsMax)})`)
    await cluster.sleep(pollMs)
  }
}

/** @param expected the pods that must be gone, and how many pods there must be at least */
export async function holdupOf(
  site: CheckedSite,
  expected: { readonly gone?: readonly Pod[]; readonly countMin?: number } = {},
): Promise<Holdup | undefined> {
  const { gone = [], countMin = 1 } = expected
  const workloads = (await workloadsAt(site)).filter(({ isSelected }) => isSelected)
  const current = await podsAt(site)
  const unsettled = current.filter((pod) => isPodTerminating(pod) || !isPodReady(pod))
  if (unsettled.length > 0)
    return {
      reason: unsettled.map(describeUnsettled).join('; '),
      isBlocked: unsettled.every(isUnschedulable),
    }
  const pending = workloads.find((workload) => workload.pending)?.pending
  if (pending) return { reason: pending }
  const old = current.find(({ metadata }) => gone.some((one) => one.metadata.uid === metadata.uid))
  if (old) {
    const manual = workloads.find((workload) => workload.owns(old))?.manualUpdate
    const reason = `${old.metadata.name} has not been replaced`
    return manual ? { reason: `${reason}, because ${manual}`, isBlocked: true } : { reason }
  }
  if (current.length < countMin)
    return {
      reason: `there are ${counted(current.length, 'pod')}, and there were ${countMin}`,
      isBlocked: true,
    }
  const failure = await failedCheckOf(site, current)
  if (failure === undefined) return undefined
  await site.cluster.sleep(checkIntervalMs)
  return { reason: failure }
}

/** Runs the user's check for the primary in `pods`. */
export async function checkPrimary(site: CheckedSite, pods: readonly Pod[]): Promise<readonly CheckedPod[]> {
  if (site.primary === undefined)
    throw new RangeError('the roles primary and secondary need the option primary')
  return checkPods(site, site.primary, pods, typeof site.primary === 'function' ? await site.replicas() : [])
}

export function isUnschedulable(pod: Pod): boolean {
  return podCondition(pod, 'PodScheduled')?.reason === 'Unschedulable'
}

/** A fault or a starved machine can interrupt the API. @throws any other error */
function holdupOfOutage(error: unknown): Holdup {
  const isOutage =
    error instanceof NetworkError ||
    error instanceof DeadlineExceeded ||
    (error instanceof ApiError && error.code >= 500)
  if (!isOutage) throw error
  return { reason: `the API does not respond: ${messageOf(error)}` }
}

async function failedCheckOf(site: CheckedSite, pods: readonly Pod[]): Promise<string | undefined> {
  if (site.settled !== undefined) {
    const replicas = typeof site.settled === 'function' ? await site.replicas() : []
    const checked = await checkPods(site, site.settled, pods, replicas)
    if (checked.some(({ failure }) => failure))
      return `settled must pass in every pod (${describeChecks(checked)})`
  }
  if (site.primary === undefined) return undefined
  const checked = await checkPrimary(site, pods)
  const { length } = checked.filter(({ failure }) => failure === undefined)
  return length === 1 ? undefined : `primary must pass in exactly one pod (${describeChecks(checked)})`
}

function describeUnsettled(pod: Pod): string {
  return `${pod.metadata.name} is ${describePod(podStatusEventOf(pod))}`
}
