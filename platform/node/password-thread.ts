/**
 * bcrypt on a thread of its own: a hash takes some 80 ms of a processor, which would stall the event loop,
 * and on libuv's pool it would hold up fdatasync. One at a time, in order.
 */
import { PasswordError, passwordsMax } from '../crypto.ts'
import { WorkerError, WorkerThread } from './worker-thread.ts'

/** Hash, or verify when there is a `hash`. */
export interface PasswordTask {
  readonly password: string
  readonly hash: string | undefined
  /** Of a new hash. */
  readonly cost?: number | undefined
}

/** A hash, or a verdict. */
export type PasswordAnswer = string | boolean

type Done = (result: string | boolean | PasswordError) => void

export class PasswordThread {
  readonly #thread = new WorkerThread<PasswordTask, PasswordAnswer>({
    module: new URL('./password-worker.js', import.meta.url),
  })

  hash(
    { password, cost }: { readonly password: string; readonly cost?: number },
    done: (result: string | PasswordError) => void,
  ): void {
    this.#run({ password, cost, hash: undefined }, (result) => {
      done(typeof result === 'boolean' ? new PasswordError('failed', 'a hash came to a verdict') : result)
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
