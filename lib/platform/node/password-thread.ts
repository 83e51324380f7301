/**
 * Runs bcrypt on a worker thread, one task at a time. A hash takes about 80 ms, which would block the event
 * loop, or delay fdatasync on libuv's pool.
 */
import { PasswordError, passwordsMax } from '../crypto.ts'
import { WorkerError, WorkerThread } from './worker-thread.ts'

/** Hash, or verify when there is a `hash`. */
export interface PasswordTask {
  readonly password: string
  readonly hash: string | undefined
  /** The cost of a new hash. */
  readonly cost?: number | undefined
}

/** A hash, or the result of a verification. */
export type PasswordResult = string | boolean

type Done = (result: string | boolean | PasswordError) => void

export class PasswordThread {
  readonly #thread = new WorkerThread<PasswordTask, PasswordResult>({
    module: new URL('./password-worker.js', import.meta.url),
  })

  hash(
    { password, cost }: { readonly password: string; readonly cost?: number },
    done: (result: string | PasswordError) => void,
  ): void {
    this.#run({ password, cost, hash: undefined }, (result) => {
      done(
        typeof result === 'boolean'
          ? new PasswordError('failed', 'expected a hash, found a boolean')
          : result,
      )
    })
  }

  verify(
    task: { readonly password: string; readonly hash: string },
    done: (result: boolean | PasswordError) => void,
  ): void {
    this.#run(task, (result) => done(typeof result === 'string' ? false : result))
  }

  #run(task: PasswordTask, done: Done): void {
    if (this.#thread.pending >= passwordsMax) {
      const busy = new PasswordError('busy', `${passwordsMax} passwords are being checked; try again later`)
      queueMicrotask(() => done(busy))
      return
    }
    this.#thread.run(task, (result) => {
      done(
        result instanceof WorkerError
          ? new PasswordError('failed', `hashing failed: ${result.message}`)
          : result,
      )
    })
  }
}
