/**
 * Decides when a pod's volumes are set up and refreshed. It treats a new pod and an adopted pod alike: any
 * volume that this process has not set up yet is due.
 */
import { ApiError } from '../../lib/api/meta/status.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { pollingClock, type Timer } from '../../lib/platform/clock.ts'
import { backoffMs } from '../../lib/platform/timeouts/liveness.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import type { PodVolumes } from './pod-volumes.ts'
import { LostVolumeError } from './storage-host.ts'

export interface VolumeUpkeepOptions {
  readonly context: WorkerContext
  readonly tasks: TaskGroup
  readonly volumes: PodVolumes
  /** Receives the failures of refreshes that no container waits for. */
  readonly onFailure: (message: string) => void
  /** Called when a refresh is due, or its time may have changed. */
  readonly notify: () => void
}

export const syncPeriodMsDefault = 60_000
const retryBaseMs = 1000

export class VolumeUpkeep {
  readonly #options: VolumeUpkeepOptions
  readonly #ended = new AbortController()
  #inFlight: Promise<void> | undefined
  /** On the monotonic clock. */
  #dueAtMs = 0
  #failures = 0
  #timer: Timer | undefined
  #lostVolume: string | undefined
  #hasRefreshed = false

  constructor(options: VolumeUpkeepOptions) {
    this.#options = options
    options.tasks.signal.addEventListener('abort', () => this.#timer?.cancel(), { once: true })
  }

  /** The error of the last refresh, if a volume's data is missing. */
  get lostVolume(): string | undefined {
    return this.#lostVolume
  }

  /** Whether the volumes may still hold what an earlier kubelet wrote. */
  get isStale(): boolean {
    return !this.#hasRefreshed && !this.#options.volumes.isEmpty
  }

  /** Resolves when every volume has been set up. @throws the first error; the next call tries again */
  async ready(): Promise<void> {
    const { context, volumes } = this.#options
    if (!volumes.isSetUp) await this.#inFlight?.catch(() => {})
    if (!volumes.isSetUp)
      await context.metrics.storage('volume_mount', () => this.#inFlight ?? this.#refresh())
  }

  /** Makes a refresh due, because the pod's labels or annotations have changed. */
  invalidate(): void {
    this.#dueAtMs = 0
  }

  /** Starts a refresh if one is due. Otherwise returns the time until a token must be renewed. */
  sync(): number | undefined {
    const { context, volumes, tasks, onFailure, notify } = this.#options
    if (this.#inFlight !== undefined || volumes.isEmpty || tasks.isClosed) return undefined
    // After a failed refresh the token stays overdue. Ignore its renewal time then, so that the retry waits
    // for the backoff.
    const renewInMs = this.#failures > 0 ? Number.POSITIVE_INFINITY : volumes.renewInMs
    const dueInMs = this.#dueAtMs - context.platform.clock.monotonicMs()
    this.#timer?.cancel()
    if (dueInMs > 0 && renewInMs > 0) {
      this.#timer = pollingClock(context.platform.clock).setTimer(dueInMs, notify)
      return renewInMs
    }
    const refresh = this.#refresh()
    tasks.run('refresh volumes', async (signal) => {
      await refresh.catch((error: unknown) => {
        signal.throwIfAborted()
        if (!this.#ended.signal.aborted) onFailure(`MountVolume.SetUp failed: ${messageOf(error)}`)
      })
      notify()
    })
    return undefined
  }

  /** Cancels a refresh and waits for it, so that it cannot create a volume that has been removed. */
  async end(): Promise<void> {
    this.#ended.abort(new Error('the pod has terminated'))
    await this.#inFlight?.catch(() => {})
  }

  #refresh(): Promise<void> {
    const { context, volumes, tasks } = this.#options
    const { clock } = context.platform
    const periodMs = context.config.syncPeriodMs ?? syncPeriodMsDefault
    this.#dueAtMs = clock.monotonicMs() + periodMs
    const refresh = async (signal: AbortSignal): Promise<void> => {
      try {
        await volumes.refresh(context.facts(undefined), signal)
        this.#failures = 0
        this.#hasRefreshed = true
        this.#lostVolume = undefined
      } catch (error) {
        this.#lostVolume = error instanceof LostVolumeError ? error.message : undefined
        this.#hasRefreshed ||= !isOutage(error)
        const delayMs = backoffMs({ baseMs: retryBaseMs, maxMs: periodMs }, this.#failures)
        this.#dueAtMs = clock.monotonicMs() + delayMs
        this.#failures += 1
        throw error
      }
    }
    this.#inFlight = withAnySignal([tasks.signal, this.#ended.signal], refresh).finally(() => {
      this.#inFlight = undefined
    })
    return this.#inFlight
  }
}

/** Whether the API is unavailable. Any other failure is the pod's own, and may last indefinitely. */
function isOutage(error: unknown): boolean {
  return (
    error instanceof NetworkError || (error instanceof ApiError && (error.code >= 429 || error.code === 401))
  )
}
