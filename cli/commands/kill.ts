/** `skedia kill`: sends SIGKILL to a process, which stays down until `skedia start`. */
import { faultCommand } from '../faults/fault-command.ts'

export const kill = faultCommand({
  action: 'kill',
  done: { kubelet: 'killed with SIGKILL; its pods go on', other: 'killed with SIGKILL' },
})
