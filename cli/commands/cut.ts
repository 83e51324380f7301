/** `skedia cut`: a member whose links drop silently; see `faults/silent-network`. */
import { faultCommand } from '../faults/fault-command.ts'

/** The verb. */
export const cut = faultCommand({
  action: 'cut',
  done: 'cut off: its links drop everything silently',
  mend: 'heal',
})
