/** `skedia kill`: kill -9; it stays down until `skedia start`. */
import { faultCommand } from '../faults/fault-command.ts'

export const kill = faultCommand({ action: 'kill', done: 'killed with SIGKILL', undo: 'start' })
