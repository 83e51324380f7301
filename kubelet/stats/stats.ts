/**
 * Reads what containers and the node use every ten seconds, so that each answer can tell a rate, and serves
 * the three forms of `summary`.
 */
import { messageOf } from '../../platform/assert.ts'
import { sleep } from '../../platform/clock.ts'
import type { HttpResponse } from '../../platform/network.ts'
import type { PodManager } from '../pod-manager.ts'
import type { WorkerContext } from '../worker-context.ts'
import {
  cadvisorMetrics,
  type ContainerUsage,
  type NodeUsage,
  type PodUsage,
  resourceMetrics,
  summaryOf,
  type Usage,
} from './summary.ts'

const readingMs = 10_000
/** A rate over a shorter interval is mostly noise. */
const rateSpanMsMin = 1_000

interface Reading {
  readonly atMs: number
  readonly cpuNanoseconds: number
}

/** Computes CPU usage rates from cumulative samples. */
export class CpuRates {
  readonly #readings = new Map<string, readonly [before: Reading | undefined, last: Reading]>()

  /** Records a sample and returns the rate since the previous one, in nanocores. */
  note(id: string, reading: Reading): number | undefined {
    const [before, last] = this.#readings.get(id) ?? []
    const isTooEarly = last !== undefined && reading.atMs - last.atMs < rateSpanMsMin
    if (!isTooEarly) this.#readings.set(id, [last, reading])
    const since = isTooEarly ? before : last
    if (since === undefined || reading.atMs <= since.atMs) return undefined
    const spent = Math.max(0, reading.cpuNanoseconds - since.cpuNanoseconds)
    return Math.round((spent * 1000) / (reading.atMs - since.atMs))
  }

  /** Drops the samples of all other ids. */
  keep(ids: ReadonlySet<string>): void {
    for (const id of this.#readings.keys()) if (!ids.has(id)) this.#readings.delete(id)
  }
}

export class Stats {
  readonly #context: WorkerContext
  readonly #manager: PodManager
  readonly #rates = new CpuRates()
  readonly #startedAtMs: number

  constructor(context: WorkerContext, manager: PodManager) {
    this.#context = context
    this.#manager = manager
    this.#startedAtMs = context.platform.clock.wallMs()
  }

  /** Samples until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context.platform
    while (!signal.aborted) {
      try {
        await this.#pods()
        await this.#node()
      } catch (error) {
        // A container can exit while it is being sampled. The next round recovers.
        log.info('failed to collect resource usage', { error: messageOf(error) })
      }
      await sleep(clock, readingMs, signal)
    }
  }

  /**
   * The response to `/stats/summary`, `/metrics/resource`, `/metrics/cadvisor`; undefined for other paths.
   */
  async serve(path: string): Promise<HttpResponse | undefined> {
    switch (path) {
      case '/stats/summary': {
        const body = JSON.stringify(summaryOf(await this.#node(), await this.#pods()))
        return { status: 200, headers: { 'content-type': 'application/json' }, body }
      }
      case '/metrics/resource':
        return metricsText(resourceMetrics(await this.#node(), await this.#pods()))
      case '/metrics/cadvisor':
        return metricsText(cadvisorMetrics(await this.#pods()))
      default:
        return undefined
    }
  }

  async #node(): Promise<NodeUsage> {
    const { host, platform, config, nodeMemoryBytes } = this.#context
    const used = await host.usage()
    const atMs = platform.clock.wallMs()
    const { cpuNanoseconds } = used
    const workingSetBytes = Math.max(0, nodeMemoryBytes - used.memoryAvailableBytes)
    const cpuNanoCores = this.#rates.note('', { atMs, cpuNanoseconds })
    return {
      name: config.nodeName,
      startedAtMs: this.#startedAtMs,
      usage: { atMs, cpuNanoseconds, cpuNanoCores, memoryBytes: workingSetBytes, workingSetBytes },
      memoryAvailableBytes: used.memoryAvailableBytes,
      disk: { availableBytes: used.diskAvailableBytes, capacityBytes: used.diskCapacityBytes },
    }
  }

  async #pods(): Promise<readonly PodUsage[]> {
    const seen = new Set([''])
    const pods: PodUsage[] = []
    for (const pod of this.#manager.pods) {
      const records = await this.#context.host.runtime.list(pod.metadata.uid ?? '')
      const running = records.filter(({ state }) => state === 'running')
      const usages = await Promise.all(running.map(({ id }) => this.#usageOf(id)))
      const containers = running.flatMap((record, index): readonly ContainerUsage[] => {
        const usage = usages[index]
        if (usage === undefined) return []
        seen.add(record.id)
        const image = pod.spec?.containers.find(({ name }) => name === record.containerName)?.image ?? ''
        const startedAtMs = record.startedAtMs ?? record.createdAtMs
        return [{ name: record.containerName, image, id: record.id, startedAtMs, usage }]
      })
      if (running.length > 0) pods.push({ pod, containers })
    }
    this.#rates.keep(seen)
    return pods
  }

  async #usageOf(id: string): Promise<Usage | undefined> {
    const found = await this.#context.host.runtime.usage(id)
    if (found === undefined) return undefined
    const atMs = this.#context.platform.clock.wallMs()
    return {
      atMs,
      ...found,
      cpuNanoCores: this.#rates.note(id, { atMs, cpuNanoseconds: found.cpuNanoseconds }),
    }
  }
}

function metricsText(body: string): HttpResponse {
  return { status: 200, headers: { 'content-type': 'text/plain; version=0.0.4' }, body }
}
