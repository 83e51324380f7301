/** The user's tests of single pods: which one is the primary, and whether each has settled. */
import { matchesLabels, parseLabelSelector } from '../../../lib/api/meta/selector.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { clipped } from '../../../lib/trace/wording.ts'
import type { Replica } from '../application/replicas.ts'
import { execToEnd } from './pod-exec.ts'
import type { ApplicationSite } from './site.ts'

/**
 * A shell command that exits with 0 in the pod, a label selector that the pod matches, or a function that
 * returns true for it. A command runs in the container that `kubectl exec` would choose, unless it names one.
 */
export type PodCheck =
  | string
  | { readonly command: string; readonly container?: string }
  | { readonly label: string }
  | ((replica: Replica, signal: AbortSignal) => unknown)

export interface CheckedPod {
  readonly pod: Pod
  /** Undefined if the check has passed. */
  readonly failure: string | undefined
}

/** A frozen pod never responds, and must not delay the search for its successor for long. */
const checkTimeoutMs = 3_000

/** Checks all pods at once. It never rejects. `replicas` give a function the addresses of the pods. */
export function checkPods(
  site: ApplicationSite,
  check: PodCheck,
  pods: readonly Pod[],
  replicas: readonly Replica[],
): Promise<readonly CheckedPod[]> {
  const { platform, closed, track } = site.internals
  const deadline = {
    clock: platform.clock,
    timeoutMs: checkTimeoutMs,
    attempted: 'the check',
    parent: closed,
  }
  const checkOne = async (pod: Pod): Promise<CheckedPod> => {
    const replica = replicas.find(({ name }) => name === pod.metadata.name)
    const failure = await withDeadline(deadline, (signal) =>
      untilAborted(failureOf(site, check, { pod, replica }, signal), signal),
    ).catch(messageOf)
    return { pod, failure }
  }
  return track(Promise.all(pods.map(checkOne)))
}

/** Such as `db-0: passed; db-1: exit code 1`. */
export function describeChecks(checked: readonly CheckedPod[]): string {
  return checked.map(({ pod, failure = 'passed' }) => `${pod.metadata.name}: ${failure}`).join('; ')
}

/** @throws RangeError */
export function requirePodCheck(name: string, check: PodCheck | undefined): void {
  if (['undefined', 'string', 'function'].includes(typeof check)) return
  if (typeof check === 'object' && check !== null && 'label' in check) parseLabelSelector(check.label)
  else if (typeof check !== 'object' || typeof check?.command !== 'string')
    throw new RangeError(`${name} must be a command, { command, container }, { label } or a function`)
}

async function failureOf(
  { internals, namespace }: ApplicationSite,
  check: PodCheck,
  { pod, replica }: { readonly pod: Pod; readonly replica: Replica | undefined },
  signal: AbortSignal,
): Promise<string | undefined> {
  const { name, labels, annotations } = pod.metadata
  if (typeof check === 'function') {
    if (replica === undefined) return 'it is no replica yet'
    return (await check(replica, signal)) ? undefined : 'the function returned false'
  }
  if (typeof check === 'object' && 'label' in check)
    return matchesLabels(parseLabelSelector(check.label), labels) ? undefined : `no label ${check.label}`
  const usual = annotations?.['kubectl.kubernetes.io/default-container'] ?? `${pod.spec.containers[0]?.name}`
  const { command, container = usual } = typeof check === 'string' ? { command: check } : check
  const request = { namespace, pod: name, container, command: ['sh', '-c', command] }
  const { exitCode, stderr } = await execToEnd(internals, request, { timeoutMs: checkTimeoutMs, signal })
  if (exitCode === 0) return undefined
  return stderr === '' ? `exit code ${exitCode}` : `exit code ${exitCode}: ${clipped(stderr, 200)}`
}
