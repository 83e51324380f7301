/**
 * Frees memory at once, for a command that has just dropped hundreds of megabytes and will need as many
 * again.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** V8 would otherwise let the heap grow to several times its last live size before it collects. */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
}
