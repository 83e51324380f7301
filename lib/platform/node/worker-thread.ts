/**
 * Runs tasks on a worker thread, for work that would block the event loop or delay fdatasync on libuv's pool.
 * The thread starts on first use, does not keep the process alive while idle, and can exit when idle for
 * long.
 *
 *     the caller                         the worker module
 *     new WorkerThread({ module })       serveTasks((task) => …)
 *     thread.run(task, done)       ──▶   the result, or the error
 *
 * Tasks and results are copied by structured clone. Their types are not checked at runtime.
 */
import { setMaxListeners } from 'node:events'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import { messageOf } from '../assert.ts'

interface Request {
  readonly id: number
  /** Undefined for a cancellation. */
  readonly task: unknown
  readonly isCancel: boolean
}

interface Reply {
  readonly id: number
  readonly result: unknown
  /** The message of the thrown error. */
  readonly problem: string | undefined
}

/** The thread ended, or its module threw. */
export class WorkerError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'WorkerError'
  }
}

export class WorkerThread<Task, Result> {
  readonly #options: { readonly module: URL; readonly data?: unknown; readonly idleMs?: number }
  readonly #waiting = new Map<number, (outcome: Result | WorkerError) => void>()
  #worker: Worker | undefined
  #idle: NodeJS.Timeout | undefined
  #lastId = 0

  /** The worker reads `data` with `workerDataOf`. Without `idleMs` it never exits on its own. */
  constructor(options: { readonly module: URL; readonly data?: unknown; readonly idleMs?: number }) {
    this.#options = options
  }

  /** The number of unfinished tasks. */
  get pending(): number {
    return this.#waiting.size
  }

  /** `done` is called once, asynchronously, unless the task is cancelled first. */
  run(task: Task, done: (outcome: Result | WorkerError) => void): { cancel(): void } {
    this.#lastId += 1
    const id = this.#lastId
    this.#waiting.set(id, done)
    clearTimeout(this.#idle)
    const worker = this.#worker ?? this.#start()
    worker.ref()
    worker.postMessage({ id, task, isCancel: false } satisfies Request)
    return {
      cancel: () => {
        if (!this.#waiting.delete(id)) return
        worker.postMessage({ id, task: undefined, isCancel: true } satisfies Request)
        this.#rest(worker)
      },
    }
  }

  /** Terminates the thread. Pending tasks fail. */
  async close(): Promise<void> {
    clearTimeout(this.#idle)
    await this.#worker?.terminate()
  }

  #start(): Worker {
    const worker = new Worker(this.#options.module, { workerData: this.#options.data })
    this.#worker = worker
    let reason = 'the thread ended'
    worker.on('message', ({ id, result, problem }: Reply) => {
      const done = this.#waiting.get(id)
      this.#waiting.delete(id)
      if (this.#worker === worker) this.#rest(worker)
      done?.(problem === undefined ? (result as Result) : new WorkerError(problem)) // unsafe: see the header
    })
    worker.on('error', (error) => {
      reason = messageOf(error)
    })
    // Pending tasks fail, and the next task starts a new thread.
    worker.on('exit', () => {
      if (this.#worker !== worker) return // retired while idle: the waiting tasks are its successor's
      this.#worker = undefined
      const failed = [...this.#waiting.values()]
      this.#waiting.clear()
      for (const done of failed) done(new WorkerError(reason))
    })
    return worker
  }

  #rest(worker: Worker): void {
    if (this.#waiting.size > 0) return
    worker.unref()
    if (this.#options.idleMs === undefined) return
    clearTimeout(this.#idle)
    this.#idle = setTimeout(() => {
      if (this.#worker === worker) this.#worker = undefined
      void worker.terminate()
    }, this.#options.idleMs).unref()
  }
}

/** Called once by the worker module to handle tasks. `signal` aborts if the task is cancelled. */
export function serveTasks<Task, Result>(
  work: (task: Task, signal: AbortSignal) => Result | Promise<Result>,
): void {
  setMaxListeners(0) // as in the command itself (bin/skedia.js)
  const running = new Map<number, AbortController>()
  parentPort?.on('message', ({ id, task, isCancel }: Request) => {
    if (isCancel) {
      running.get(id)?.abort(new WorkerError('the task was cancelled'))
      return
    }
    const controller = new AbortController()
    running.set(id, controller)
    const reply = (result: unknown, problem: string | undefined) => {
      running.delete(id)
      parentPort?.postMessage({ id, result, problem } satisfies Reply)
    }
    // The promise also catches synchronous errors.
    new Promise<Result>((resolve) => {
      resolve(work(task as Task, controller.signal)) // unsafe: see the header
    }).then(
      (result) => reply(result, undefined),
      (error: unknown) => reply(undefined, messageOf(error)),
    )
  })
}

/** The `data` that was passed to `WorkerThread`. */
export function workerDataOf<T>(): T {
  return workerData as T // unsafe: see the header
}
