/**
 * Frees memory at once, for a command that has just dropped hundreds of megabytes and will need as many
 * again.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * Runs a full garbage collection. V8 would otherwise let the heap grow to several times its last live size
 * first.
 */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
}
