/** The standard Prometheus process metrics, read at scrape time. */
import { readdirSync, readFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { Metrics } from '../metrics.ts'

/** Adds `process_*` and `nodejs_eventloop_lag_*`. */
export function measureProcess(metrics: Metrics): void {
  const gauge = (name: string, help: string) => metrics.gauge({ name, help })
  const cpu = metrics.counter({ name: 'process_cpu_seconds_total', help: 'Total user and system CPU time.' })
  const resident = gauge('process_resident_memory_bytes', 'Resident memory.')
  const heap = gauge('nodejs_heap_size_used_bytes', 'Used V8 heap, including uncollected garbage.')
  const files = gauge('process_open_fds', 'Open file descriptors.')
  const filesMax = gauge('process_max_fds', 'Maximum number of open file descriptors.')
  const lag = gauge('nodejs_eventloop_lag_max_seconds', 'Maximum event loop delay since the last scrape.')
  const lagP99 = gauge('nodejs_eventloop_lag_p99_seconds', '99th percentile of the event loop delay.')
  gauge('process_start_time_seconds', 'Start time of the process, in seconds since the epoch.').set(
    Math.round(performance.timeOrigin) / 1000,
  )
  let countedSeconds = 0
  // Started by the first scrape, because it wakes the process every 10 ms.
  let delays: ReturnType<typeof monitorEventLoopDelay> | undefined
  metrics.collect(() => {
    const { user, system } = process.cpuUsage()
    const seconds = (user + system) / 1e6
    cpu.add(seconds - countedSeconds)
    countedSeconds = seconds
    const { rss, heapUsed } = process.memoryUsage()
    resident.set(rss)
    heap.set(heapUsed)
    files.set(countOf('/proc/self/fd'))
    filesMax.set(Number(/^Max open files +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? 0))
    if (delays) {
      lag.set(delays.max / 1e9)
      lagP99.set(delays.percentile(99) / 1e9)
      delays.reset()
    } else {
      delays = monitorEventLoopDelay({ resolution: 10 })
      delays.enable()
    }
  })
}

function countOf(directory: string): number {
  try {
    return readdirSync(directory).length
  } catch {
    return 0 // not on Linux
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return '' // not on Linux
  }
}
