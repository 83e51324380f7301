/** The calling side of one worker. Used in the page, and in Node by tests. */
import { trusted } from '../../lib/api/meta/json.ts'
import type { SearchTrial, WorkerCalls, WorkerReply, WorkerRequest } from './protocol.ts'

export interface WorkerPort {
  post(request: WorkerRequest): void
  terminate(): void
}

/** Starts a worker. `fail` receives an error that the worker did not catch. */
export type StartWorker = (receive: (reply: WorkerReply) => void, fail: (error: Error) => void) => WorkerPort

/** The page has ended the worker on purpose, so the caller has nothing to report. */
export class WorkerClosed extends Error {}

export class WorkerClient {
  readonly #port: WorkerPort
  /** The calls without a reply, oldest first. */
  readonly #waiting: { resolve(value: unknown): void; reject(error: Error): void }[] = []
  #end: Error | undefined

  constructor(start: StartWorker, onTrial?: (trial: SearchTrial) => void) {
    const receive = (reply: WorkerReply): void => {
      if (reply.type === 'progress') onTrial?.(reply.trial)
      else if (reply.type === 'error') this.#waiting.shift()?.reject(new Error(reply.message))
      else this.#waiting.shift()?.resolve(reply.value)
    }
    this.#port = start(receive, (error) => this.close(error))
  }

  call<Name extends keyof WorkerCalls>(
    name: Name,
    ...[argument]: Parameters<WorkerCalls[Name]>
  ): ReturnType<WorkerCalls[Name]> {
    const result = new Promise((resolve, reject) => {
      if (this.#end) throw this.#end
      this.#waiting.push({ resolve, reject })
      this.#port.post(trusted({ name, argument }))
    })
    return trusted(result)
  }

  /** Ends the worker at once, however busy it is. All calls then reject with `reason`. */
  close(reason: Error = new WorkerClosed('the run has been replaced')): void {
    this.#end ??= reason
    this.#port.terminate()
    for (const { reject } of this.#waiting.splice(0)) reject(reason)
  }
}
