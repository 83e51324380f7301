/**
 * Evicts pods that exceed their ephemeral storage limits and, one at a time, pods on a node that is under
 * memory, disk or PID pressure. Under disk pressure, unused images are deleted first. Static and critical
 * pods are never evicted.
 * Source: kubelet `eviction/eviction_manager.go`.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { pollingClock, sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { removeUnusedImages } from '../images/image-gc.ts'
import type { PodManager } from '../pods/pod-manager.ts'
import { isCriticalPod } from '../pods/pod-model.ts'
import { samplingPeriodMsDefault } from '../kubelet-config.ts'
import type { ParkableWorker } from '../pods/parkable-worker.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { hasStorageLimit, storageExcess, type StorageUse } from './local-storage.ts'
import { evictionMessage, evictionOrder, type RankedPod } from './ranking.ts'
import {
  parseThresholds,
  type NodePressure,
  type Shortage,
  shortagesOf,
  type StarvedResource,
  type Threshold,
  thresholdsDefault,
} from './thresholds.ts'

/** A pressure condition stays set for this long, so that it does not flap. */
const transitionMs = 300_000
/** A hard eviction ignores the pod's own grace period. */
const graceSeconds = 1
/** How long an evicted pod may take to exit before the next one is evicted. */
const cleanupTimeoutMs = 30_000

export interface PressureState {
  readonly pressure: NodePressure
  readonly resource: StarvedResource
  /** The time until the pressure condition is cleared. Set once the shortage is over. */
  readonly endsInMs: number | undefined
}

export class EvictionManager {
  readonly #context: WorkerContext
  readonly #manager: PodManager
  readonly #thresholds: readonly Threshold[]
  /** The last shortage behind each condition. */
  readonly #seen = new Map<NodePressure, { readonly resource: StarvedResource; readonly atMs: number }>()
  #shortages: readonly Shortage[] = []
  readonly #evictedAtMs = new WeakMap<ParkableWorker, number>()

  /** @throws Error if the thresholds are invalid */
  constructor(context: WorkerContext, manager: PodManager) {
    this.#context = context
    this.#manager = manager
    this.#thresholds = parseThresholds(context.config.evictionHard ?? thresholdsDefault)
  }

  /** The node's pressure conditions, including those in their transition period. */
  pressures(): ReadonlySet<NodePressure> {
    return new Set(this.states().map(({ pressure }) => pressure))
  }

  states(): readonly PressureState[] {
    const nowMs = this.#context.platform.clock.monotonicMs()
    return [...this.#seen]
      .map(([pressure, { resource, atMs }]) => {
        const leftMs = atMs + transitionMs - nowMs
        const isOver = !this.#shortages.some((one) => one.pressure === pressure)
        return leftMs > 0 ? { pressure, resource, endsInMs: isOver ? leftMs : undefined } : undefined
      })
      .filter(isDefined)
  }

  /** Synchronizes periodically until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const periodMs = this.#context.config.samplingPeriodMs ?? samplingPeriodMsDefault
    const { clock, log } = this.#context.platform
    for (;;) {
      try {
        await this.sync()
      } catch (error) {
        if (signal.aborted) return
        log.warn('eviction check failed; retrying', { error: messageOf(error) })
      }
      await sleep(this.pressures().size > 0 ? clock : pollingClock(clock), periodMs, signal)
    }
  }

  async sync(): Promise<void> {
    const { host, nodeMemoryBytes, platform } = this.#context
    const shortages = shortagesOf(this.#thresholds, await host.usage(), nodeMemoryBytes)
    this.#shortages = shortages
    for (const { pressure, resource } of shortages)
      this.#seen.set(pressure, { resource, atMs: platform.clock.monotonicMs() })
    try {
      await this.#enforceStorageLimits()
    } finally {
      // A volume that cannot be measured must not prevent an eviction for lack of memory.
      const [shortage] = shortages
      if (shortage !== undefined) await this.#reclaim(shortage)
    }
  }

  async #enforceStorageLimits(): Promise<void> {
    for (const worker of this.#running()) {
      if (!hasStorageLimit(worker.pod) || isCriticalPod(worker.pod)) continue
      const excess = storageExcess(worker.pod, await this.#storageUse(worker))
      if (excess !== undefined) this.#evict(worker, excess)
    }
  }

  async #reclaim(shortage: Shortage): Promise<void> {
    const { host, platform, nodeMemoryBytes } = this.#context
    if (shortage.pressure === 'Disk') {
      const isPressureResolved = async () =>
        !shortagesOf(this.#thresholds, await host.usage(), nodeMemoryBytes).some(
          ({ resource }) => resource === shortage.resource,
        )
      await removeUnusedImages(platform.log, host, isPressureResolved)
      if (await isPressureResolved()) return
    }
    const workers = this.#running()
    // Evict no further pod while one that this manager evicted is still exiting. A pod that is being deleted
    // for another reason may have hours of grace left, so it does not delay evictions and remains a
    // candidate.
    const nowMs = platform.clock.monotonicMs()
    const evictionTimes = workers.map((worker) => this.#evictedAtMs.get(worker)).filter(isDefined)
    if (evictionTimes.some((atMs) => nowMs - atMs < cleanupTimeoutMs)) return
    const used: RankedPod[] = []
    for (const worker of workers.filter((candidate) => !this.#evictedAtMs.has(candidate)))
      used.push({ pod: worker.pod, used: await this.#useOf(worker, shortage) })
    const [first] = evictionOrder(used, shortage)
    const worker = first && this.#manager.worker(first.pod.metadata.uid)
    if (first === undefined || worker === undefined) return
    this.#context.metrics.evictions.add(1, { eviction_signal: shortage.signal })
    this.#evict(worker, evictionMessage(first, shortage))
  }

  #running(): readonly ParkableWorker[] {
    return this.#manager.pods
      .map((pod) => this.#manager.worker(pod.metadata.uid))
      .filter((worker) => worker !== undefined)
      .filter((worker) => !worker.isFinished)
  }

  async #useOf(worker: ParkableWorker, { pressure, resource }: Shortage): Promise<number> {
    if (pressure === 'Disk') {
      const { volumes, containers } = await this.#storageUse(
        worker,
        resource === 'inodes' ? 'inodes' : 'bytes',
      )
      return [...volumes.values(), ...containers.values()].reduce((sum, bytes) => sum + bytes, 0)
    }
    const { runtime } = this.#context.host
    const records = await runtime.list(worker.pod.metadata.uid)
    const usages = await Promise.all(records.map(({ id }) => runtime.usage(id)))
    return usages.reduce((sum, usage) => {
      return sum + (pressure === 'Memory' ? (usage?.workingSetBytes ?? 0) : (usage?.processes ?? 0))
    }, 0)
  }

  async #storageUse({ pod }: ParkableWorker, unit: 'bytes' | 'inodes' = 'bytes'): Promise<StorageUse> {
    const { runtime, volumes } = this.#context.host
    const uid = pod.metadata.uid
    const paths = new Map<string, string>()
    for (const { name, emptyDir } of pod.spec.volumes ?? []) {
      const path = emptyDir === undefined ? undefined : await volumes.find(uid, name)
      if (path !== undefined) paths.set(`volume/${name}`, path)
    }
    const records = await runtime.list(uid)
    for (const { id, containerName } of records)
      for (const [index, path] of runtime.writablePaths(id).entries())
        paths.set(`container/${containerName}/${id}/${index}`, path)
    const sizes = await volumes.measure([...paths.values()], unit)
    const use = { volumes: new Map<string, number>(), containers: new Map<string, number>() }
    for (const [index, key] of [...paths.keys()].entries()) {
      const [kind = '', name = ''] = key.split('/')
      const group = kind === 'volume' ? use.volumes : use.containers
      group.set(name, (group.get(name) ?? 0) + (sizes[index] ?? 0))
    }
    for (const { id, containerName: name } of unit === 'bytes' ? records : [])
      use.containers.set(name, (use.containers.get(name) ?? 0) + ((await runtime.layerBytes?.(id)) ?? 0))
    return use
  }

  #evict(worker: ParkableWorker, message: string): void {
    if (this.#evictedAtMs.has(worker)) return
    this.#evictedAtMs.set(worker, this.#context.platform.clock.monotonicMs())
    this.#context.events.event(worker.pod, 'Warning', 'Evicted', message)
    worker.terminate({ graceSeconds, failure: { reason: 'Evicted', message } })
  }
}
