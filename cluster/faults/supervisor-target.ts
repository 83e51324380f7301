/** The `Target` of a running cluster. Its supervisor applies the faults. */
import { injectByAction } from '../../faults/actions.ts'
import { roles } from '../../faults/fault.ts'
import { impairmentOf } from '../../faults/impairments/impairment.ts'
import { impairThrough } from '../../faults/impairments/impairment-board.ts'
import { type Target, UnsupportedFault } from '../../faults/target.ts'
import type { ClusterStatus } from '../supervisor/cluster-status.ts'
import type { ControlClient } from '../supervisor/control-client.ts'

export function supervisorTarget(
  control: Pick<ControlClient, 'act' | 'status' | 'impair' | 'clear'>,
): Target {
  return {
    resolve: async (name) => (roles.includes(name) ? holdersOf(await control.status(), name) : [name]),
    inject: async (fault) => {
      const acting = injectByAction(control, fault)
      if (acting) return acting
      const status = await control.status()
      const members = status.members.map(({ name }) => name)
      const hosts = [...members, ...status.processes.map(({ name }) => name), 'supervisor']
      const impairment = impairmentOf(fault, { members, hosts })
      if (impairment) return impairThrough(control, impairment)
      throw new UnsupportedFault('a supervisor', fault)
    },
  }
}

function holdersOf({ members, processes, leader }: ClusterStatus, role: string): readonly string[] {
  const followers = members.filter(({ name }) => name !== leader)
  const holders = {
    leader: members.filter(({ name }) => name === leader),
    follower: followers.slice(0, 1),
    'other-follower': followers.slice(1, 2),
    members,
    'lease-holders': processes.filter(({ leading }) => leading),
  }[role]
  const replicas = processes.filter(({ kind, leading }) => role === (leading ? kind : `standby-${kind}`))
  return (holders ?? replicas.slice(0, 1)).map(({ name }) => name)
}
