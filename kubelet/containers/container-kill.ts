/**
 * Stops a container: the preStop hook, the stop signal, then SIGKILL when the grace period expires. The grace
 * period can be shortened meanwhile, as by `kubectl delete --force` after `kubectl delete`.
 */
import { signalReasons } from '../../lib/api/core/test-annotations.ts'
import type { Container, ObjectReference } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import { runHook } from './lifecycle-hooks.ts'
import type { ContainerRecord } from '../runtime/oci-runtime.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

/** The minimum time between the stop signal and SIGKILL, even with a grace period of zero. */
const graceMinMs = 2000
const killedTimeoutMs = 60_000
/** glibc's SIGRTMIN and SIGRTMAX. */
const rtMin = 34
const rtMax = 64

/** A grace period that can be shortened, with an interruptible wait. */
export class GracePeriod {
  readonly #clock: Clock
  readonly #waiters = new Set<() => void>()
  #deadlineMs: number
  #floorMs = 0

  /** `deadlineMs` is on the monotonic clock. */
  constructor(clock: Clock, deadlineMs: number) {
    this.#clock = clock
    this.#deadlineMs = deadlineMs
  }

  get remainingMs(): number {
    return Math.max(0, Math.max(this.#deadlineMs, this.#floorMs) - this.#clock.monotonicMs())
  }

  shorten(deadlineMs: number): void {
    if (deadlineMs >= this.#deadlineMs) return
    this.#deadlineMs = deadlineMs
    this.wake()
  }

  /** Sets a lower bound for the deadline, which `shorten` cannot override. */
  holdUntil(floorMs: number): void {
    this.#floorMs = floorMs
  }

  /** Interrupts all pending waits. */
  wake(): void {
    for (const waiter of [...this.#waiters]) waiter()
  }

  /** Resolves at the next `wake`, after `delayMs`, or when `signal` aborts. */
  wait(delayMs: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        timer.cancel()
        this.#waiters.delete(done)
        signal.removeEventListener('abort', done)
        resolve()
      }
      const timer = this.#clock.setTimer(delayMs, done)
      this.#waiters.add(done)
      signal.addEventListener('abort', done, { once: true })
    })
  }
}

export interface KillRequest {
  readonly record: ContainerRecord
  readonly container: Container | undefined
  readonly reference: ObjectReference
  readonly podIP: string
  readonly message: string
  /** Whether the pod has `recordSignalsAnnotation`. Kubernetes has no Events for signals. */
  readonly recordsSignals: boolean
  readonly grace: GracePeriod
  readonly signal: AbortSignal
}

/** Resolves when the container has exited. @throws the signal's reason */
export async function killContainer(context: WorkerContext, request: KillRequest): Promise<void> {
  const { record, grace, signal, reference, container } = request
  const { runtime } = context.host
  context.events.eventFor(reference, 'Normal', 'Killing', request.message)
  if (record.state === 'created') {
    await runtime.remove(record.id)
    return
  }
  if (grace.remainingMs > 0) await runPreStop(context, request)
  const stopSignal = await stopSignalOf(context, record, container)
  if (request.recordsSignals) context.events.eventFor(reference, 'Normal', signalReasons.stop, stopSignal)
  await context.metrics.runtime('stop_container', () => runtime.kill(record.id, stopSignal))
  grace.holdUntil(context.platform.clock.monotonicMs() + graceMinMs)
  while (grace.remainingMs > 0 && !(await hasEnded(context, record.id))) {
    if (signal.aborted) throw signal.reason
    await grace.wait(grace.remainingMs, signal)
  }
  if (request.recordsSignals && !(await hasEnded(context, record.id)))
    context.events.eventFor(reference, 'Warning', signalReasons.kill, 'SIGKILL')
  const killedAtMs = context.platform.clock.monotonicMs()
  while (!(await hasEnded(context, record.id))) {
    if (signal.aborted) throw signal.reason
    await runtime.kill(record.id, 'SIGKILL')
    if (await hasEnded(context, record.id)) break
    await grace.wait(1000, signal)
    if (context.platform.clock.monotonicMs() - killedAtMs > killedTimeoutMs) {
      throw new Error(
        `container ${record.containerName} has not exited ${killedTimeoutMs / 1000} s after SIGKILL; it may be in uninterruptible sleep`,
      )
    }
  }
}

async function hasEnded(context: WorkerContext, id: string): Promise<boolean> {
  const record = await context.host.runtime.state(id)
  return record === undefined || record.state === 'exited'
}

async function runPreStop(context: WorkerContext, request: KillRequest): Promise<void> {
  const { record, container, grace, signal, reference, podIP } = request
  const handler = container?.lifecycle?.preStop
  if (handler === undefined || container === undefined) return
  // The grace period may be shortened while the hook runs, by an eviction or a forced deletion.
  const over = new AbortController()
  const watchGrace = async (): Promise<void> => {
    while (grace.remainingMs > 0 && !over.signal.aborted) await grace.wait(grace.remainingMs, over.signal)
    over.abort(new Error('the grace period expired'))
  }
  const watching = watchGrace()
  try {
    const hook = { handler, container, containerId: record.id, podIP, timeoutMs: grace.remainingMs }
    await withAnySignal([signal, over.signal], (either) => runHook(context, { ...hook, signal: either }))
  } catch (error) {
    if (signal.aborted) throw error
    context.events.eventFor(
      reference,
      'Warning',
      'FailedPreStopHook',
      `PreStopHook failed: ${messageOf(error)}`,
    )
  } finally {
    over.abort()
    await watching
  }
}

async function stopSignalOf(
  context: WorkerContext,
  record: ContainerRecord,
  container: Container | undefined,
): Promise<string> {
  if (container?.lifecycle?.stopSignal) return signalText(container.lifecycle.stopSignal)
  const image = await context.host.images.find(record.image).catch((error: unknown) => {
    context.platform.log.warn("cannot read the image's stop signal", { image: record.image, error })
    return undefined
  })
  return signalText(image?.config.stopSignal ?? 'SIGTERM')
}

/** Normalizes a signal name. Real-time signals, such as systemd's `SIGRTMIN+3`, become numbers. */
export function signalText(name: string): string {
  if (/^\d+$/.test(name)) return name
  const full = name.toUpperCase().startsWith('SIG') ? name.toUpperCase() : `SIG${name.toUpperCase()}`
  const [, end, , distance = '0'] = /^SIGRT(MIN|MAX)(([+-]\d+))?$/.exec(full) ?? []
  if (end === undefined) return full
  return String((end === 'MIN' ? rtMin : rtMax) + Number(distance))
}
