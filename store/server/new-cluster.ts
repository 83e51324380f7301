/**
 * The store's part of `--force-new-cluster`, used when all other members are permanently lost. It logs what
 * will be kept and dropped before making any change. The other members' ids are removed permanently, so they
 * cannot return with conflicting data.
 */
import type { Log } from '../../lib/platform/log.ts'
import type { NewClusterOptions, NewClusterPlan } from '../../raft/index.ts'
import { encodeFrame } from '../machine/command.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { MemberRecord } from '../members/actions.ts'

export interface NewClusterParts {
  readonly log: Log
  readonly name: string
  readonly machine: Pick<StoreMachine, 'state' | 'appliedBeforeRestart'>
  readonly initial: readonly MemberRecord[]
}

/** Returns the Raft options that supply each removal's command and log the plan. */
export function newClusterOptions(parts: NewClusterParts): NewClusterOptions {
  const { log, machine } = parts
  return {
    contextOf: (id) => {
      const { clockMs } = machine.state.leases
      return encodeFrame({
        leaseClockMs: clockMs,
        commands: [{ kind: 'member', action: { type: 'remove', id } }],
      })
    },
    onPlan: (plan) => {
      for (const line of describePlan(plan, parts)) log.warn(line)
    },
  }
}

/** Describes the plan for the operator. */
function describePlan(plan: NewClusterPlan, parts: NewClusterParts): readonly string[] {
  const { name, machine, initial } = parts
  const { state } = machine
  if (plan.entries.length === 0)
    return [
      `force-new-cluster: ${name} is already the only member; nothing is changed, and its log is kept up to entry ${plan.lastIndex}`,
    ]
  const nameOf = (id: string) => {
    const record = state.members.get(id) ?? initial.find((each) => each.id === id)
    return record ? `${record.name || 'unstarted'} (${id})` : id
  }
  const uncommitted = plan.lastIndex - plan.commitIndex
  return [
    `force-new-cluster: ${name} becomes the only member. It keeps its cluster id, its member id, and its log up to ` +
      `entry ${plan.lastIndex}: revision ${state.mvcc.revision} with ${state.mvcc.liveKeys} keys as of entry ${state.index}, ` +
      `and the ${plan.lastIndex - state.index} entries after it`,
    uncommitted === 0
      ? 'force-new-cluster: all of them are known to be committed'
      : `force-new-cluster: entries ${plan.commitIndex + 1} to ${plan.lastIndex} are not known to be committed; they ` +
        'are kept because they may have been acknowledged',
    `force-new-cluster: permanently removing ${plan.dropped.map(nameOf).join(', ')}; they must not keep running. Data that only ` +
      'they had is lost',
  ]
}
