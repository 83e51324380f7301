/** Resolves the targets that users name. The commands, the dashboard, the library and schedules share it. */
import type { ProcessAction } from './actions.ts'
import { parseTarget, processKindOf } from './active/fault-target.ts'
import { targetRoles } from './fault.ts'
import { FaultRefused } from './refusal.ts'

export interface ComponentReplica {
  readonly name: string
  /** Such as `follower`, `down` or `paused`. */
  readonly state: string
  /** Whether the process leads the store, or holds its component's Lease. */
  readonly isLeading?: boolean | undefined
  readonly isCut?: boolean | undefined
}

export function isRole(target: string): boolean {
  return target !== 'trigger' && targetRoles.includes(target)
}

/**
 * Replaces each role with the processes that have it, and completes the names of pods. A role that is named
 * twice stands for two processes. After `kill leader`, `start leader` starts the killed member, and not the
 * new leader.
 * @throws FaultRefused if no process has a role
 */
export function resolveTargets(
  replicas: readonly ComponentReplica[],
  verb: string,
  targets: readonly string[],
): readonly string[] {
  const names: string[] = []
  const taken = new Set(targets)
  for (const target of targets) {
    const free = replicas.filter(({ name }) => !taken.has(name))
    const found = [free, replicas]
      .map((some) => candidatesOf(some, verb, target))
      .find((all) => all.length > 0)
    if (found === undefined) {
      const states = replicasOf(replicas, target).map(({ name, state }) => `${name} ${state}`)
      const what = /^(leader|scheduler|controller-manager)$/.test(target) ? 'leader' : `running ${target}`
      const reason = `there is no ${what}: ${states.join(', ')}`
      throw new FaultRefused('E_NO_LEADER', `cannot ${verb} the ${target}`, reason)
    }
    // `other-follower` is the second of all followers, including those that earlier targets have taken.
    const chosen = target === 'other-follower' ? candidatesOf(replicas, verb, target) : found
    names.push(...chosen)
    for (const name of chosen) taken.add(name)
  }
  return [...new Set(names)]
}

/** The processes that have a role at this moment, if any. Any other target stands for itself. */
export function holdersOf(replicas: readonly ComponentReplica[], target: string): readonly string[] {
  if (!isRole(target)) return [parseTarget(target).name]
  const own = replicasOf(replicas, target)
  const leading = own.filter(({ isLeading }) => isLeading)
  const others = own.filter((one) => !one.isLeading && remedyOf(one) === undefined)
  const holders = {
    leader: leading.slice(0, 1),
    scheduler: leading.slice(0, 1),
    'controller-manager': leading.slice(0, 1),
    'lease-holders': leading,
    'other-follower': others.slice(1, 2),
    members: own,
  }[target]
  return (holders ?? others.slice(0, 1)).map(({ name }) => name)
}

function candidatesOf(
  replicas: readonly ComponentReplica[],
  verb: string,
  target: string,
): readonly string[] {
  const own = isRole(target) ? replicasOf(replicas, target) : []
  const faulty = own.filter((one) => (verb === 'heal' ? one.isCut : remedyOf(one) === verb))
  if (faulty.length === 0) return holdersOf(replicas, target)
  return faulty.slice(0, target.endsWith('s') ? undefined : 1).map(({ name }) => name)
}

function replicasOf(replicas: readonly ComponentReplica[], role: string): readonly ComponentReplica[] {
  const component = /apiserver|scheduler|controller-manager/.exec(role)?.[0] ?? 'store'
  const kinds: readonly unknown[] =
    role === 'lease-holders' ? ['controller-manager', 'scheduler'] : [component]
  return replicas.filter(({ name }) => kinds.includes(processKindOf(name)))
}

/** The action that ends a replica's fault, if it has one. */
export function remedyOf({ state, isCut }: ComponentReplica): ProcessAction | undefined {
  if (state === 'down') return 'start'
  if (state === 'paused') return 'resume'
  return isCut ? 'heal' : undefined
}
