/**
 * Finds the pod that a fault names, and applies faults to simulated pods, in memory or under a supervisor.
 */
import { mirrorAnnotation } from '../../api/core/pod-conditions.ts'
import { trusted } from '../../api/meta/json.ts'
import { isNotFound } from '../../api/meta/status.ts'
import type { PersistentVolumeClaim, Pod } from '../../api/persisted.ts'
import { assert, unreachable } from '../../platform/assert.ts'
import { type Clock, withDeadline } from '../../platform/clock.ts'
import { stretched } from '../../platform/timeouts/slowdown.ts'
import { isAppliedBy } from '../fault.ts'
import { FaultRefused, PodRefused } from '../refusal.ts'
import { cutLinksReport, downReport, type FaultWatch, frozenReport } from '../witness.ts'
import {
  isTargetedKind,
  type ParsedFault,
  processesUnder,
  type TargetedFault,
  targetsIn,
} from './active-fault.ts'
import type { Outcomes, WatchedFault } from './active-faults.ts'
import { type FaultTarget, type ProcessLayout, targetUidOf } from './fault-target.ts'

const lookupTimeoutMs = 1_000

/**
 * The `uid` of a pod or claim. A node may still have an earlier pod or volume of that name, so this asks the
 * API. While the API is down, it asks `guess` instead. The default guess is the name itself, which a
 * simulated kubelet accepts.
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
    if (target.kind === 'volume') return trusted<PersistentVolumeClaim>(found).spec.volumeName
    const { metadata } = trusted<Pod>(found)
    return metadata.annotations?.[mirrorAnnotation] ?? metadata.uid
  } catch (error) {
    return isNotFound(error) ? undefined : guess()
  }
}

/** Implements `FaultDriver.applyOnce`. `kill` asks each kubelet, which answers whether it ran the pod. */
export async function applyOnceToSimulatedPods(
  begun: readonly TargetedFault[],
  kill: (uid: string) => readonly Promise<boolean | undefined>[],
): Promise<Outcomes> {
  const hasHit = async (fault: TargetedFault): Promise<boolean> => {
    if (!isAppliedBy('simulated-pods', fault)) return false
    const uid = targetUidOf(fault.target)
    switch (fault.kind) {
      case 'kill':
        return uid === undefined || (await Promise.all(kill(uid))).includes(true)
      case 'power-off':
      case 'pause':
      case 'isolate':
        return true // The wanted state has their whole effect.
      default:
        return unreachable(fault)
    }
  }
  const hits = await Promise.all(begun.map(hasHit))
  return new Map(begun.filter((_, at) => !hits[at]).map(({ id }) => [id, 'hit nothing']))
}

/** What a cluster can observe of its processes and simulated pods at this moment. */
export interface ProcessObserver {
  isPodRunning(uid: string): Promise<boolean>
  stateOf(process: string): 'running' | 'paused' | 'down'
  /** Whether the links of this process that the wanted state cuts are in fact cut. */
  hasCutLinks(process: string): Promise<boolean>
}

/** Implements `FaultDriver.watch` for processes, and for the pods and nodes that are simulated. */
export function watchProcesses(
  observer: ProcessObserver,
  layout: ProcessLayout,
  fault: WatchedFault,
): FaultWatch {
  const processes = processesUnder(layout, fault)
  const states = () => processes.map((name) => observer.stateOf(name))
  return async () => {
    assert(isAppliedBy('simulated-pods', fault), `${fault.kind} needs real pods`)
    switch (fault.kind) {
      case 'kill':
      case 'power-off': {
        const uid = targetUidOf(fault.target)
        if (uid !== undefined) return downReport(!(await observer.isPodRunning(uid)))
        return downReport(states().every((state) => state === 'down'))
      }
      case 'pause':
        return frozenReport(!states().includes('running'))
      case 'isolate':
      case 'partition': {
        const running = processes.filter((name) => observer.stateOf(name) === 'running')
        const answers = await Promise.all(running.map((name) => observer.hasCutLinks(name)))
        return cutLinksReport(!answers.includes(false))
      }
      default:
        return unreachable(fault)
    }
  }
}

export function needsRealPods(kind: string): boolean {
  return isTargetedKind(kind) && !isAppliedBy('simulated-pods', { kind })
}

/** A simulated pod has no process, network or disk. @throws FaultRefused */
export function admitWithSimulatedPods(fault: ParsedFault): void {
  const targets = targetsIn(fault)
  const pod = targets.find((one) => one.kind === 'pod')
  const attempted = `cannot ${fault.kind} ${(pod ?? targets[0])?.name}`
  const found = 'pods are simulated in this cluster, so they can only be killed; this needs the runc runtime'
  const isUnsupported = pod ? fault.kind !== 'kill' : needsRealPods(fault.kind)
  if (isUnsupported) throw new FaultRefused('E_USAGE', attempted, found)
  if (pod && targetUidOf(pod) === undefined)
    throw new PodRefused('E_NOT_RUNNING', attempted, 'no node runs such a pod')
}
