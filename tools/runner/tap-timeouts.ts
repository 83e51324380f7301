/** The timeouts that a test file sets are in wall time, which says little on a busy machine. */
import { Base } from 'tap'

/** Leaves only the runner's deadline, which counts CPU time. */
export function disableTapTimeouts(): void {
  Base.prototype.setTimeout = function () {
    delete this.options.timeout
  }
}
