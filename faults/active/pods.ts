/** What the real and the simulated driver share about pods. */
import { mirrorAnnotation } from '../../api/core/pod-conditions.ts'
import { valueAt } from '../../api/meta/json.ts'
import { isNotFound } from '../../api/meta/status.ts'
import { type Clock, withDeadline } from '../../platform/clock.ts'
import { stretched } from '../../platform/slowdown.ts'
import { FaultRefused } from '../refusal.ts'
import { type AimedFault, targetsIn } from './active-fault.ts'

const lookupTimeoutMs = 1_000

/** The faults that need no real containers, packets or volumes, unless they hit a pod. */
export const simulatedKinds: readonly string[] = [
  'kill',
  'pause',
  'isolate',
  'power-off',
  'split',
  'impairment',
]

/**
 * The UID under which a kubelet runs `pod/NAMESPACE/NAME`. A lost node may still run a former pod of that
 * name, so the API decides. Faults must also work while the API is down, and then `guess` does.
 */
export async function podUidOf(
  clock: Clock,
  pod: string,
  read: (path: string, options: { signal: AbortSignal }) => Promise<unknown>,
  guess: () => string | undefined,
): Promise<string | undefined> {
  const [, namespace, ...name] = pod.split('/').map(encodeURIComponent)
  const path = `/api/v1/namespaces/${namespace}/pods/${name.join('%2F')}`
  const deadline = { clock: stretched(clock), timeoutMs: lookupTimeoutMs, attempted: `find ${pod}` }
  return withDeadline(deadline, (signal) => read(path, { signal })).then(
    (found) =>
      String(
        valueAt(found, ['metadata', 'annotations', mirrorAnnotation]) ?? valueAt(found, ['metadata', 'uid']),
      ),
    (error: unknown) => (isNotFound(error) ? undefined : guess()),
  )
}

/** A simulated pod has no process, network or disk. @throws FaultRefused */
export function admitWithSimulatedPods(fault: AimedFault): void {
  const targets = targetsIn(fault)
  const pod = targets.find((one) => one.kind === 'pod')
  const attempted = `cannot ${fault.kind} ${(pod ?? targets[0])?.name}`
  const found = 'pods are simulated in this cluster, so they can only be killed; this needs the runc runtime'
  if (pod ? fault.kind !== 'kill' : !simulatedKinds.includes(fault.kind))
    throw new FaultRefused('E_USAGE', attempted, found)
  if (pod && pod.uid === undefined)
    throw new FaultRefused('E_NOT_RUNNING', attempted, 'no node runs such a pod')
}
