/** Implements `cluster.faults` on top of any backend. */
import type { ProcessAction } from '../../lib/faults/actions.ts'
import { isMember, parseTarget, processKindOf } from '../../lib/faults/active/fault-target.ts'
import { holdersOf, isRole, type ComponentReplica, resolveTargets } from '../../lib/faults/targets.ts'
import { warn } from '../../lib/platform/node/warnings.ts'
import type { ClusterBackend } from './backend.ts'
import { runFaultSchedule } from './scheduled-faults.ts'
import type { LibrarySettings } from './settings.ts'
import type { Cluster, Faults, ProcessState } from './types.ts'

export function createFaults(
  open: () => ClusterBackend,
  waitFor: Cluster['waitFor'],
  settings: LibrarySettings,
  closed: AbortSignal,
): Faults {
  const resolve = createResolver(open, waitFor)
  const act = async (action: ProcessAction, target: string): Promise<string> => {
    const before = await open().status()
    const state = before.find((process) => process.name === target)?.state
    const isRecovery = action === 'start' || action === 'resume'
    if (isRole(target) && state === undefined && isRecovery)
      throw new Error(
        `cannot ${action} the ${target}, which is already running: pass the name that kill or pause returned`,
      )
    const names = await resolve(action, [target], before)
    const changes = await open().act(action, names)
    for (const { name } of changes.filter(({ changed }) => !changed)) {
      const reason =
        state && action !== 'cut'
          ? `the state of ${name} was "${state}"`
          : `${name} had ${isRecovery ? 'no such' : 'that'} fault`
      warn(`faults.${action.replace('-o', 'O').replace('-c', 'C')} changed nothing, because ${reason}`)
    }
    return changes[0]?.name ?? target
  }
  return {
    kill: (target) => act('kill', target),
    pause: (target) => act('pause', target),
    cut: (target) => act('cut', target),
    powerOff: async (target) => {
      await act('power-off', target)
    },
    powerCut: async (target) => {
      await act('power-cut', target)
    },
    start: async (name) => {
      await act('start', name)
    },
    resume: async (name) => {
      await act('resume', name)
    },
    partition: async (groups) => {
      const before = await open().status()
      const sides = await Promise.all(groups.map((group) => resolve('partition', [group].flat(), before)))
      const named = sides.flat()
      // For compatibility with earlier releases: with real processes, if a partition names only members, the
      // members that it omits form one more group.
      const hasRest = settings.isolation === 'process' && sides.length > 1 && named.every(isMember)
      await open().partition(hasRest ? [...sides, ['rest']] : sides)
    },
    run: async (schedule, options) =>
      runFaultSchedule(open(), schedule, {
        resolve: async (name) => holdersOf(isRole(name) ? replicasOf(await open().status()) : [], name),
        closed,
        settings,
        onInjection: options?.onInjection,
      }),
    stepClock: async (offsetMs) => {
      const backend = open()
      if (!Number.isSafeInteger(offsetMs))
        throw new Error(`cannot step the clock by ${offsetMs}: expected whole milliseconds`)
      if (!backend.stepClock) throw new Error("cannot step a real clock; use isolation: 'sim'")
      backend.stepClock(offsetMs)
    },
    heal: async () => {
      await open().heal()
    },
  }
}

/**
 * Creates the function that resolves targets to names. Unlike the CLI, it waits until a role such as `leader`
 * has a holder.
 */
function createResolver(open: () => ClusterBackend, waitFor: Cluster['waitFor']) {
  return async (verb: string, targets: readonly string[], processes: readonly ProcessState[]) => {
    const known = [...processes.map(({ name }) => name), ...(verb === 'partition' ? ['rest', 'api'] : [])]
    const others = targets.filter((target) => !known.includes(target))
    const unknown = others.find(
      (target) => !isRole(target) && !['pod', 'node'].includes(parseTarget(target).kind),
    )
    if (unknown !== undefined)
      throw new Error(
        `cannot ${verb} ${unknown}: expected "leader" or one of ${known.join(', ')}, another role, node/NAME or pod/NAME`,
      )
    // The name of a user's controller takes precedence over a role with the same name.
    if (!others.some(isRole)) return targets.flatMap((name) => (isRole(name) ? name : holdersOf([], name)))
    return waitFor(`a ${others.filter(isRole).join(' and a ')}`, async () =>
      resolveTargets(replicasOf(await open().status()), verb, targets),
    )
  }
}

/**
 * If two replicas of a component both claim to lead, as before a deposed leader notices its successor,
 * neither counts as the leader.
 */
function replicasOf(processes: readonly ProcessState[]): readonly ComponentReplica[] {
  const leader = currentLeaderOf(processes)
  const leaders = processes.filter(({ isLeading }) => isLeading).map(({ name }) => name)
  const isSole = (name: string) =>
    leaders.filter((other) => processKindOf(other) === processKindOf(name)).join() === name
  return processes.map((one) => ({ ...one, isLeading: one.name === leader || isSole(one.name) }))
}

/** A partitioned leader may not know about a later term yet. */
export function currentLeaderOf(processes: readonly ProcessState[]): string | undefined {
  const latestTerm = Math.max(...processes.map(({ term = 0 }) => term))
  return processes.find(({ state, term }) => state === 'leader' && term === latestTerm)?.name
}
