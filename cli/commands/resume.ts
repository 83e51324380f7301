/** `skedia resume`: SIGCONT after `pause`. */
import { mendVerb } from '../faults/recovery-command.ts'

/** The verb. */
export const resume = mendVerb({ action: 'resume', done: 'goes on' })
