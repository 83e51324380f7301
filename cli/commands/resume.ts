/** `skedia resume`: sends SIGCONT to a paused process. */
import { recoveryCommand } from '../faults/recovery-command.ts'

export const resume = recoveryCommand({ action: 'resume', done: 'resumed' })
