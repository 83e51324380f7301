/** `skedia pause`: sends SIGSTOP. A paused leader is harder to detect, because its sockets stay open. */
import { faultCommand } from '../faults/fault-command.ts'

export const pause = faultCommand({
  action: 'pause',
  done: 'paused with SIGSTOP: its sockets stay open',
})
