/** Usage samples, and the Summary API built from them. Pure. Source: k8s.io/kubelet, apis/stats/v1alpha1. */
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerStats } from '../runtime/oci-runtime.ts'
import type { FilesystemStats } from '../volumes/volume-host.ts'

/** A usage sample of a container or the node. */
export interface Usage extends Omit<ContainerStats, 'processes'> {
  readonly atMs: number
  /** The rate since the previous sample; undefined for the first one. */
  readonly cpuNanoCores: number | undefined
}

export interface ContainerUsage {
  readonly name: string
  readonly image: string
  readonly id: string
  readonly startedAtMs: number
  readonly usage: Usage
}

export interface VolumeUsage extends FilesystemStats {
  readonly name: string
  readonly time: string
  readonly pvcRef: { readonly name: string; readonly namespace: string }
}

export interface PodUsage {
  readonly pod: KubeletPod
  readonly containers: readonly ContainerUsage[]
  readonly volumes?: readonly VolumeUsage[]
}

export interface NodeUsage {
  readonly name: string
  readonly startedAtMs: number
  readonly usage: Usage
  readonly memoryAvailableBytes: number
  readonly disk: { readonly availableBytes: number; readonly capacityBytes: number }
}

function cpuOf({ atMs, cpuNanoseconds, cpuNanoCores, pressure }: Usage): object {
  return {
    time: formatApiTime(atMs),
    ...(cpuNanoCores === undefined ? {} : { usageNanoCores: cpuNanoCores }),
    usageCoreNanoSeconds: cpuNanoseconds,
    ...(pressure?.cpu ? { psi: pressure.cpu } : {}),
  }
}

function memoryOf(usage: Usage): object {
  // Go clients dereference these fields without a nil check.
  const { workingSetBytes, rssBytes = 0, pageFaults = 0, majorPageFaults = 0 } = usage
  return {
    time: formatApiTime(usage.atMs),
    usageBytes: usage.memoryBytes,
    workingSetBytes,
    rssBytes,
    pageFaults,
    majorPageFaults,
    ...(usage.pressure?.memory ? { psi: usage.pressure.memory } : {}),
  }
}

function ioOf({ atMs, pressure }: Usage): object {
  return pressure?.io ? { io: { time: formatApiTime(atMs), psi: pressure.io } } : {}
}

function networkOf({ atMs, interfaces: links = [] }: Usage): object | undefined {
  const interfaces = links.map(({ name, receive, transmit }) => ({
    name,
    rxBytes: receive.bytes,
    rxErrors: receive.errors,
    txBytes: transmit.bytes,
    txErrors: transmit.errors,
  }))
  if (interfaces.length === 0) return undefined
  return { time: formatApiTime(atMs), ...interfaces.find(({ name }) => name === 'eth0'), interfaces }
}

/** Sums the usage of a pod's containers. */
export function totalUsageOf(containers: readonly ContainerUsage[]): Usage | undefined {
  const [first, ...more] = containers.map(({ usage }) => usage)
  if (first === undefined) return undefined
  return more.reduce((sum, usage) => {
    const isRated = sum.cpuNanoCores !== undefined && usage.cpuNanoCores !== undefined
    return {
      atMs: Math.max(sum.atMs, usage.atMs),
      cpuNanoseconds: sum.cpuNanoseconds + usage.cpuNanoseconds,
      cpuNanoCores: isRated ? (sum.cpuNanoCores ?? 0) + (usage.cpuNanoCores ?? 0) : undefined,
      memoryBytes: sum.memoryBytes + usage.memoryBytes,
      workingSetBytes: sum.workingSetBytes + usage.workingSetBytes,
      rssBytes: (sum.rssBytes ?? 0) + (usage.rssBytes ?? 0),
      pageFaults: (sum.pageFaults ?? 0) + (usage.pageFaults ?? 0),
      majorPageFaults: (sum.majorPageFaults ?? 0) + (usage.majorPageFaults ?? 0),
      interfaces: sum.interfaces ?? [],
    }
  }, first)
}

/** `/stats/summary`. */
export function statsSummaryOf(node: NodeUsage, pods: readonly PodUsage[]): object {
  const { usage, disk } = node
  return {
    node: {
      nodeName: node.name,
      startTime: formatApiTime(node.startedAtMs),
      cpu: cpuOf(usage),
      memory: { ...memoryOf(usage), availableBytes: node.memoryAvailableBytes },
      ...ioOf(usage),
      fs: { time: formatApiTime(usage.atMs), ...disk, usedBytes: disk.capacityBytes - disk.availableBytes },
    },
    pods: pods.map(({ pod, containers, volumes = [] }) => {
      const { name, namespace, uid } = pod.metadata
      const total = totalUsageOf(containers)
      return {
        podRef: { name, namespace, uid },
        startTime: pod.status?.startTime ?? pod.metadata.creationTimestamp,
        containers: containers.map((container) => ({
          name: container.name,
          startTime: formatApiTime(container.startedAtMs),
          cpu: cpuOf(container.usage),
          memory: memoryOf(container.usage),
          ...ioOf(container.usage),
        })),
        ...(total ? { cpu: cpuOf(total), memory: memoryOf(total), network: networkOf(total) } : {}),
        ...(volumes.length > 0 ? { volume: volumes } : {}),
      }
    }),
  }
}
