/** `skedia start`: start what `kill` took down. */
import { recoveryCommand } from '../faults/recovery-command.ts'

/** The verb. */
export const start = recoveryCommand({ action: 'start', done: 'started' })
