/** Names a supervisor's active faults for the record of elections. Processes record kills and pauses. */
import {
  describeHostFault,
  type HostFault,
  type Layout,
  namesIn,
  processesOf,
} from '../../faults/hosts/host-fault.ts'
import { actorsOf, type Impairment } from '../../faults/impairments/impairment.ts'
import type { ActiveFaults } from '../../trace/events.ts'

export function faultLabels(
  layout: Layout,
  faults: {
    readonly cut: readonly string[]
    readonly impairments: readonly Impairment[]
    readonly hostFaults: readonly HostFault[]
  },
): ActiveFaults['active'] {
  return [
    ...faults.cut.map((name) => ({ label: `${name} is cut off`, targets: [name] })),
    ...faults.hostFaults.map((fault) => ({
      label: describeHostFault(fault),
      targets: namesIn(fault).flatMap((name) => processesOf(layout, name)),
    })),
    ...faults.impairments.map((one) => ({
      label: `${one.kind} ${'links' in one ? one.links.map((link) => link.join('→')).join(' ') : one.member}`,
      targets: actorsOf(one),
    })),
  ]
}
