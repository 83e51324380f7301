/**
 * Work on a thread of its own, for what would stall the event loop or hold up fdatasync on libuv's pool. The
 * thread is made when it is first needed, does not keep the process alive while it has nothing to do, and
 * ends when it has had nothing to do for long.
 *
 *     the caller                         the thread's module
 *     new WorkerThread({ module })       serveTasks((task) => …)
 *     thread.run(task, done)       ──▶   the answer, or what was thrown
 *
 * Tasks and answers are copied (structured clone); what a task's module promises about types is not checked.
 */
import { setMaxListeners } from 'node:events'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import { messageOf } from '../assert.ts'

interface Request {
  readonly id: number
  /** Undefined: the caller no longer waits for that task. */
  readonly task: unknown
  readonly isCancel: boolean
}

interface Reply {
  readonly id: number
  readonly answer: unknown
  /** What was thrown. */
  readonly problem: string | undefined
}

/** The thread ended, or its module threw. */
export class WorkerError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'WorkerError'
  }
}

export class WorkerThread<Task, Answer> {
  readonly #options: { readonly module: URL; readonly data?: unknown; readonly idleMs?: number }
  readonly #waiting = new Map<number, (outcome: Answer | WorkerError) => void>()
  #worker: Worker | undefined
  #idle: NodeJS.Timeout | undefined
  #lastId = 0

  /** `data`: what `workerDataOf` gives in the thread. Without `idleMs` it stays once it is made. */
  constructor(options: { readonly module: URL; readonly data?: unknown; readonly idleMs?: number }) {
    this.#options = options
  }

  /** Tasks that have no answer yet. */
  get pending(): number {
    return this.#waiting.size
  }

  /** `done` is called once, as an event of its own, unless the task is cancelled before. */
  run(task: Task, done: (outcome: Answer | WorkerError) => void): { cancel(): void } {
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

  /** Ends the thread; what is under way fails. */
  async close(): Promise<void> {
    clearTimeout(this.#idle)
    await this.#worker?.terminate()
  }

  #start(): Worker {
    const worker = new Worker(this.#options.module, { workerData: this.#options.data })
    this.#worker = worker
    let reason = 'the thread ended'
    worker.on('message', ({ id, answer, problem }: Reply) => {
      const done = this.#waiting.get(id)
      this.#waiting.delete(id)
      if (this.#worker === worker) this.#rest(worker)
      done?.(problem === undefined ? (answer as Answer) : new WorkerError(problem)) // unsafe: the module's promise
    })
    worker.on('error', (error) => {
      reason = messageOf(error)
    })
    // What was under way fails; the next task starts a new thread.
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

/**
 * Called once by a thread's module: answers each task. `signal` aborts when nobody waits for the answer any
 * more.
 */
export function serveTasks<Task, Answer>(
  work: (task: Task, signal: AbortSignal) => Answer | Promise<Answer>,
): void {
  setMaxListeners(0) // as in the command itself (bin/skedia.js)
  const running = new Map<number, AbortController>()
  parentPort?.on('message', ({ id, task, isCancel }: Request) => {
    if (isCancel) {
      running.get(id)?.abort(new WorkerError('nobody waits for it any more'))
      return
    }
    const controller = new AbortController()
    running.set(id, controller)
    const reply = (answer: unknown, problem: string | undefined) => {
      running.delete(id)
      parentPort?.postMessage({ id, answer, problem } satisfies Reply)
    }
    // In a promise, so that what is thrown at once is an answer, too.
    new Promise<Answer>((resolve) => {
      resolve(work(task as Task, controller.signal)) // unsafe: the caller's promise
    }).then(
      (answer) => reply(answer, undefined),
      (error: unknown) => reply(undefined, messageOf(error)),
    )
  })
}

/** What the caller gave the thread when it was made. */
export function workerDataOf<T>(): T {
  return workerData as T // unsafe: the caller's promise
}
