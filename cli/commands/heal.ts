/** `skedia heal`: mend what `cut` has cut. */
import { recoveryCommand } from '../faults/recovery-command.ts'

/** The verb. */
export const heal = recoveryCommand({ action: 'heal', done: 'is linked again' })
