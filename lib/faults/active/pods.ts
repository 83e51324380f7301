/** What the real and the simulated driver share about pods. */
import { mirrorAnnotation } from '../../api/core/pod-conditions.ts'
import { trusted } from '../../api/meta/json.ts'
import { isNotFound } from '../../api/meta/status.ts'
import type { PersistentVolumeClaim, Pod } from '../../api/types.ts'
import { type Clock, withDeadline } from '../../platform/clock.ts'
import { stretched } from '../../platform/timeouts/slowdown.ts'
import { FaultRefused } from '../refusal.ts'
import { type ActiveFault, type AimedFault, needsRealPods, targetsIn } from './active-fault.ts'
import { type FaultTarget, uidOf } from './fault-target.ts'

const lookupTimeoutMs = 1_000

/**
 * The `uid` of a pod or claim. A node may still have a former pod or volume of that name, so the API decides.
 * Faults must also work while the API is down, and then `guess` does. A simulated kubelet takes the name.
 */
export async function lookUpUid(
  clock: Clock,
  target: FaultTarget,
  read: (path: string, options: { signal: AbortSignal }) => Promise<unknown>,
  guess: () => string | undefined = () => target.name,
): Promise<string | undefined> {
  const [, namespace, ...name] = target.name.split('/').map(encodeURIComponent)
  const resource = target.kind === 'pod' ? 'pods' : 'persistentvolumeclaims'
  const path = `/api/v1/namespaces/${namespace}/${resource}/${name.join('%2F')}`
  const deadline = { clock: stretched(clock), timeoutMs: lookupTimeoutMs, attempted: `find ${target.name}` }
  try {
    const found = await withDeadline(deadline, (signal) => read(path, { signal }))
    if (target.kind === 'volume') return trusted<PersistentVolumeClaim>(found).spec?.volumeName
    const { metadata } = trusted<Pod>(found)
    return metadata?.annotations?.[mirrorAnnotation] ?? metadata?.uid
  } catch (error) {
    return isNotFound(error) ? undefined : guess()
  }
}

/** Implements `FaultDriver.strike`. `kill` asks each kubelet, which answers whether it ran the pod. */
export async function killSimulatedPods(
  begun: readonly ActiveFault[],
  kill: (uid: string) => readonly Promise<boolean | undefined>[],
): Promise<ReadonlyMap<number, false>> {
  const misses = begun.map(async (fault) => {
    const uid = fault.kind === 'kill' && uidOf(fault.target)
    return uid && !(await Promise.all(kill(uid))).includes(true) ? [[fault.id, false] as const] : []
  })
  return new Map((await Promise.all(misses)).flat())
}

/** A simulated pod has no process, network or disk. @throws FaultRefused */
export function admitWithSimulatedPods(fault: AimedFault): void {
  const targets = targetsIn(fault)
  const pod = targets.find((one) => one.kind === 'pod')
  const attempted = `cannot ${fault.kind} ${(pod ?? targets[0])?.name}`
  const found = 'pods are simulated in this cluster, so they can only be killed; this needs the runc runtime'
  if (pod ? fault.kind !== 'kill' : needsRealPods(fault.kind))
    throw new FaultRefused('E_USAGE', attempted, found)
  if (pod && uidOf(pod) === undefined)
    throw new FaultRefused('E_NOT_RUNNING', attempted, 'no node runs such a pod')
}
