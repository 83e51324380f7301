/** Compares what the fault commands and `status` say about a pod with the processes in the pod's cgroups. */
import { isOfKind } from '../../../lib/faults/active/fault-target.ts'
import { containerPids } from './leftovers.ts'
import { LifeViolation, type LifeObserver } from './observer.ts'
import { survivor } from './workload.ts'

export const survivorTarget: string = `pod/default/${survivor}`

/** By pid, whether each process of the pod is stopped. */
type PodState = ReadonlyMap<number, boolean>

export function podStateOf(observer: LifeObserver): PodState {
  const pids = observer.site.withStore ? [] : containerPids(observer, survivor)
  return new Map(pids.map((pid) => [pid, observer.machine.isStopped(pid)]))
}

/**
 * Whether the pod itself was paused. If a kubelet is paused too, the pod may be frozen only as part of its
 * whole machine.
 */
export function isFrozenAlone(observer: LifeObserver): boolean {
  const hasFrozenNode = observer.machine
    .processes()
    .some(({ name, isPaused }) => isOfKind(name, 'kubelet') && isPaused)
  return !hasFrozenNode && [...podStateOf(observer).values()].includes(true)
}

/**
 * Checks a command that has succeeded. The kubelet starts and stops containers meanwhile, so only the
 * processes that existed before and after it count.
 * @throws LifeViolation
 */
export function checkPodCommand(
  observer: LifeObserver,
  {
    action,
    changed,
    before,
  }: { readonly action: string; readonly changed: boolean; readonly before: PodState },
): void {
  const lasting = [...podStateOf(observer)].filter(([pid]) => before.has(pid))
  const falsehoods = {
    'a process has survived': action === 'kill' && lasting.length > 0,
    'a process still runs': action === 'pause' && lasting.some(([, isStopped]) => !isStopped),
    'it is still frozen': ['resume', 'start', 'heal'].includes(action) && isFrozenAlone(observer),
    'a process has changed its state': !changed && lasting.some(([pid, now]) => before.get(pid) !== now),
  }
  const [found] = Object.entries(falsehoods).find(([, holds]) => holds) ?? []
  if (found)
    throw new LifeViolation(
      'commands are true',
      `skedia ${action} ${survivorTarget} reports ${changed ? 'a' : 'no'} change, but ${found}`,
    )
}
