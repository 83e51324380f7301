/** `skedia start`: starts a killed process. */
import { recoveryCommand } from '../faults/recovery-command.ts'

export const start = recoveryCommand({ action: 'start', done: 'started' })
