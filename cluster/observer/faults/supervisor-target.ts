/** The `InjectionTarget` of a running cluster. Its supervisor applies the faults. */
import { injectByAction } from '../../../lib/faults/actions.ts'
import { impairmentOf, impairThrough } from '../../../lib/faults/impairments/impairment.ts'
import { type InjectionTarget, UnsupportedFault } from '../../../lib/faults/target.ts'
import { holdersOf, isRole } from '../../../lib/faults/targets.ts'
import type { ControlClient } from '../../supervisor/control-client.ts'
import { componentReplicasOf } from '../../supervisor/roles.ts'

export function supervisorTarget(
  control: Pick<ControlClient, 'act' | 'status' | 'impair' | 'clear'>,
): InjectionTarget {
  return {
    resolve: async (name) => holdersOf(isRole(name) ? componentReplicasOf(await control.status()) : [], name),
    inject: async (fault) => {
      const acting = injectByAction(control, fault)
      if (acting) return acting
      const status = await control.status()
      const members = status.members.map(({ name }) => name)
      const hosts = [...members, ...status.processes.map(({ name }) => name), 'supervisor']
      // These kinds of partition divide only the store's members.
      const targets = ['partition', 'bridge', 'ring'].includes(fault.kind) ? members : hosts
      const impairment = targets.includes(fault.target) && impairmentOf(fault, { members, hosts })
      if (impairment) return impairThrough(control, impairment)
      throw new UnsupportedFault('a supervisor', fault)
    },
  }
}
