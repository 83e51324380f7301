/** `skedia resume`: SIGCONT after `pause`. */
import { recoveryCommand } from '../faults/recovery-command.ts'

export const resume = recoveryCommand({ action: 'resume', done: 'resumed' })
