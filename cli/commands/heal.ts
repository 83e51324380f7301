/** `skedia heal`: removes a process's partitions and impairments, or any fault of a machine or pod. */
import { recoveryCommand } from '../faults/recovery-command.ts'

export const heal = recoveryCommand({ action: 'heal', done: 'reconnected' })
