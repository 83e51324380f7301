/** `skedia start`: starts a killed process. */
import { recoveryCommand } from '../faults/recovery-command.ts'

export const startSubcommand = recoveryCommand({ action: 'start', done: 'started' })
