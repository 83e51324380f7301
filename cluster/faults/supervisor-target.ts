/** The `Target` of a running cluster. Its supervisor applies the faults. */
import { injectByAction } from '../../faults/actions.ts'
import { roles } from '../../faults/fault.ts'
import { impairmentOf } from '../../faults/impairments/impairment.ts'
import { impairThrough } from '../../faults/impairments/impairment-board.ts'
import { type Target, UnsupportedFault } from '../../faults/target.ts'
import type { ControlClient } from '../supervisor/control-client.ts'
import { holdersOf } from '../supervisor/roles.ts'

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
