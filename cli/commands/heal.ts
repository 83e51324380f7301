/** `skedia heal`: removes a member's partitions and impairments. */
import { recoveryCommand } from '../faults/recovery-command.ts'

export const heal = recoveryCommand({ action: 'heal', done: 'reconnected' })
