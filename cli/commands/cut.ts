/** `skedia cut`: partitions a member; see `cluster/faults/silent-network.ts`. */
import { faultCommand } from '../faults/fault-command.ts'

export const cut = faultCommand({
  action: 'cut',
  done: 'partitioned: all its traffic is dropped',
  undo: 'heal',
})
