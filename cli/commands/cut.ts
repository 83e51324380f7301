/** `skedia cut`: partitions a process; see `faults/impairments/fault-port.ts`. */
import { faultCommand } from '../faults/fault-command.ts'

export const cut = faultCommand({
  action: 'cut',
  done: 'partitioned: all its traffic is dropped',
})
