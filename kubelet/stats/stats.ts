/** Samples resource usage every ten seconds, so that rates are available, and serves stats and metrics. */
import { volumeClaimNameOf } from '../../lib/api/core/volume-claims.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatTime, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { samplingPeriodMsDefault } from '../kubelet-config.ts'
import type { PodManager } from '../pods/pod-manager.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { WorkerContext } from '../pods/worker-context.ts'
import { cadvisorMetrics, family, podLabels, resourceMetrics, volumeMetrics } from './exposition.ts'
import { LocalMachine, type OwnUsage } from './local-machine.ts'
import type { PressureStalls } from './pressure.ts'
import {
  type ContainerUsage,
  type NodeUsage,
  type PodUsage,
  statsSummaryOf,
  type Usage,
  type VolumeUsage,
} from './summary.ts'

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
  readonly #localMachine: LocalMachine
  readonly #startedAtMs: number

  constructor(context: WorkerContext, manager: PodManager) {
    this.#context = context
    this.#manager = manager
    this.#localMachine = new LocalMachine(context.platform.files, context.config)
    this.#startedAtMs = context.platform.clock.wallMs()
  }

  /** Samples until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context.platform
    const periodMs = this.#context.config.samplingPeriodMs ?? samplingPeriodMsDefault
    while (!signal.aborted) {
      try {
        if (!this.#context.isSimulated) await this.#pods()
        await this.#node()
      } catch (error) {
        // A container can exit while it is being sampled. The next round recovers.
        log.info('failed to collect resource usage', { error: messageOf(error) })
      }
      await sleep(pollingClock(clock), periodMs, signal)
    }
  }

  /** Returns undefined for a path that is not a stats or metrics endpoint. */
  async serve(path: string): Promise<HttpResponse | undefined> {
    switch (path) {
      case '/stats/summary': {
        const pods = (await this.#pods()).map(async (usage) => ({
          ...usage,
          volumes: await this.#volumes(usage.pod),
        }))
        const body = JSON.stringify(statsSummaryOf(await this.#node(), await Promise.all(pods)))
        return { status: 200, headers: { 'content-type': 'application/json' }, body }
      }
      case '/metrics':
        return metricsText(await this.#kubeletMetrics())
      case '/metrics/probes':
        return metricsText(this.#probeMetrics())
      case '/metrics/slis':
        return metricsText(this.#healthMetrics())
      case '/metrics/resource':
        return metricsText(resourceMetrics(await this.#node(), await this.#pods()))
      case '/metrics/cadvisor':
        return metricsText(
          cadvisorMetrics(await this.#node(), await this.#pods()) + (await this.#machineMetrics()),
        )
      default:
        return undefined
    }
  }

  async #kubeletMetrics(): Promise<string> {
    const { config, host, metrics, platform } = this.#context
    const { pods } = this.#manager
    const records = await host.runtime.list()
    const running = pods.filter((pod) => this.#manager.worker(pod.metadata.uid)?.sandbox?.isReady)
    const byState = ['created', 'running', 'exited'].map(
      (state) =>
        [{ container_state: state }, records.filter((record) => record.state === state).length] as const,
    )
    return [
      await platform.metrics.expose(),
      await metrics.registry.expose(),
      family('kubelet_node_name', "The node's name.", [[{ node: config.nodeName }, 1]]),
      family('kubelet_running_pods', 'Pods with a running sandbox.', [[{}, running.length]]),
      family('kubelet_running_containers', 'Containers by state.', byState),
      volumeMetrics((await Promise.all(running.map((pod) => this.#volumes(pod)))).flat()),
    ].join('')
  }

  #probeMetrics(): string {
    const samples = this.#manager.pods.flatMap((pod) => {
      const uid = pod.metadata.uid
      return (this.#manager.worker(uid)?.probeCounts ?? []).map(
        ({ count, ...labels }) => [{ ...podLabels(pod), pod_uid: uid, ...labels }, count] as const,
      )
    })
    return family('prober_probe_total', 'Probe attempts by result.', samples)
  }

  #healthMetrics(): string {
    const isReady = this.#context.host.network.problem() === undefined
    return family('kubernetes_healthcheck', 'The result of a health check.', [
      [{ name: 'ping', type: 'healthz' }, 1],
      [{ name: 'runtime', type: 'readyz' }, isReady ? 1 : 0],
    ])
  }

  async #machineMetrics(): Promise<string> {
    const { cpuMillis, memoryBytes } = await this.#context.host.facts()
    return (
      family('machine_cpu_cores', 'Logical CPUs.', [[{}, cpuMillis / 1000]]) +
      family('machine_memory_bytes', 'Installed memory.', [[{}, memoryBytes]])
    )
  }

  async #volumes(pod: KubeletPod): Promise<readonly VolumeUsage[]> {
    const { host, platform } = this.#context
    const { namespace } = pod.metadata
    const time = formatTime(platform.clock.wallMs())
    const volumes: VolumeUsage[] = []
    for (const volume of pod.spec.volumes ?? []) {
      const name = volumeClaimNameOf(pod, volume)
      if (name === undefined) continue
      const stats = await host.volumes.filesystemStats?.(pod.metadata.uid, volume.name)
      if (stats !== undefined)
        volumes.push({ ...stats, time, name: volume.name, pvcRef: { name, namespace } })
    }
    return volumes
  }

  async #node(): Promise<NodeUsage> {
    const { host, platform, config, nodeMemoryBytes } = this.#context
    const used = await host.usage()
    const atMs = platform.clock.wallMs()
    const hostBytes = Math.max(0, nodeMemoryBytes - used.memoryAvailableBytes)
    const own: OwnUsage = host.podsUsage
      ? this.#localMachine.sample(host.podsUsage())
      : {
          cpuNanoseconds: used.cpuNanoseconds,
          memoryBytes: hostBytes,
          workingSetBytes: hostBytes,
          rssBytes: used.rssBytes,
        }
    const cpuNanoCores = this.#rates.note('', { atMs, cpuNanoseconds: own.cpuNanoseconds })
    return {
      name: config.nodeName,
      startedAtMs: this.#startedAtMs,
      usage: { ...own, atMs, cpuNanoCores, pressure: this.#gated(used.pressure) },
      memoryAvailableBytes: used.memoryAvailableBytes,
      disk: { availableBytes: used.diskAvailableBytes, capacityBytes: used.diskCapacityBytes },
    }
  }

  async #pods(): Promise<readonly PodUsage[]> {
    const seen = new Set([''])
    const pods: PodUsage[] = []
    for (const pod of this.#manager.pods) {
      const records = await this.#context.host.runtime.list(pod.metadata.uid)
      const running = records.filter(({ state }) => state === 'running')
      const usages = await Promise.all(running.map(({ id }) => this.#usageOf(id)))
      const containers = running
        .map((record, index): ContainerUsage | undefined => {
          const usage = usages[index]
          if (usage === undefined) return undefined
          seen.add(record.id)
          const { image } = record
          const startedAtMs = record.startedAtMs ?? record.createdAtMs
          return { name: record.containerName, image, id: record.id, startedAtMs, usage }
        })
        .filter(isDefined)
      if (running.length > 0) pods.push({ pod, containers })
    }
    this.#rates.keep(seen)
    return pods
  }

  #gated(pressure: PressureStalls | undefined): PressureStalls | undefined {
    return this.#context.features.gates.KubeletPSI ? pressure : undefined
  }

  async #usageOf(id: string): Promise<Usage | undefined> {
    const found = await this.#context.host.runtime.usage(id)
    if (found === undefined) return undefined
    const atMs = this.#context.platform.clock.wallMs()
    return {
      atMs,
      ...found,
      pressure: this.#gated(found.pressure),
      cpuNanoCores: this.#rates.note(id, { atMs, cpuNanoseconds: found.cpuNanoseconds }),
    }
  }
}

function metricsText(body: string): HttpResponse {
  return { status: 200, headers: { 'content-type': 'text/plain; version=0.0.4' }, body }
}
