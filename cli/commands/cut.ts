/** `skedia cut`: partitions a process; see `fault-port.ts` and `link-port.ts` in `cluster/faults`. */
import { faultCommand } from '../faults/fault-command.ts'

export const cut = faultCommand({
  action: 'cut',
  done: 'partitioned: all its traffic is dropped',
})
