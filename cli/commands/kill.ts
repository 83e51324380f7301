/** `skedia kill`: sends SIGKILL to a process, which stays down until `skedia start`. */
import { faultCommand } from '../faults/fault-command.ts'

export const kill = faultCommand({ action: 'kill', done: 'killed with SIGKILL' })
