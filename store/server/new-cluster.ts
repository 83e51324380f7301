/**
 * `--force-new-cluster`: what is kept and what is dropped, said before it is done. For a member whose fellows
 * are lost for good; everyone else's id is removed for ever, so that none of them can come back and disagree.
 */
import type { Log } from '../../platform/log.ts'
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

/** For Raft: the command that goes with each removal, and the plan into the log. */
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

/** The plan in sentences, for people. */
function describePlan(plan: NewClusterPlan, parts: NewClusterParts): readonly string[] {
  const { name, machine, initial } = parts
  const { state } = machine
  if (plan.entries.length === 0)
    return [
      `force-new-cluster: ${name} is alone already; nothing is changed, and its log is kept up to entry ${plan.lastIndex}`,
    ]
  const nameOf = (id: string) => {
    const record = state.members.get(id) ?? initial.find((each) => each.id === id)
    return record ? `${record.name || 'unstarted'} (${id})` : id
  }
  const unsure = plan.lastIndex - plan.commitIndex
  return [
    `force-new-cluster: ${name} starts the cluster over, alone. It keeps its cluster id, its own id, and its log up to ` +
      `entry ${plan.lastIndex}: revision ${state.mvcc.revision} with ${state.mvcc.liveKeys} keys as of entry ${state.index}, ` +
      `and the ${plan.lastIndex - state.index} entries after it`,
    unsure === 0
      ? 'force-new-cluster: all of them are known to be committed'
      : `force-new-cluster: entries ${plan.commitIndex + 1} to ${plan.lastIndex} are not known here to be committed; they ` +
        'are kept, for they may have been acknowledged',
    `force-new-cluster: dropped for ever: ${plan.dropped.map(nameOf).join(', ')}; none of them may run on. What only ` +
      'they had is lost',
  ]
}
