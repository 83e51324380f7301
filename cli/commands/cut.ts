/** `skedia cut`: partitions a process; see `lib/faults/impairments/fault-port.ts`. */
import { faultCommand } from '../faults/fault-command.ts'

export const cut = faultCommand({
  action: 'cut',
  done: {
    machine: 'cut off, with its control plane and pods',
    node: 'cut off, with its pods',
    kubelet: 'cut off from the API; its pods go on, unlike with node/NAME',
    other: 'partitioned: all its traffic is dropped',
  },
})
