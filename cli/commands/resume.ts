/** `skedia resume`: SIGCONT after `pause`. */
import { recoveryCommand } from '../faults/recovery-command.ts'

/** The verb. */
export const resume = recoveryCommand({ action: 'resume', done: 'goes on' })
