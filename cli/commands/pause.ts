/** `skedia pause`: SIGSTOP; a paused leader is the harder case, for its sockets stay open. */
import { faultCommand } from '../faults/fault-command.ts'

/** The verb. */
export const pause = faultCommand({
  action: 'pause',
  done: 'paused with SIGSTOP: it holds its sockets and says nothing',
  mend: 'resume',
})
