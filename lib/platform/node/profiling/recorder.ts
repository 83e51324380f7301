/**
 * Profiles the main thread of this process while it keeps running. clinic's own collectors must start the
 * process, which would cost a leader its leadership and fill the profile with startup work.
 */
import { readFileSync } from 'node:fs'
import type { HeapProfiler, Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'

export const clinicTools = ['flame', 'doctor', 'heapprofiler'] as const
export type ClinicTool = (typeof clinicTools)[number]

export const durationMsMax = 300_000
const sampleIntervalMs = 10
const heapSamplingBytes = 256 * 1024

/** The field names are those of clinic doctor. */
interface ProcessSample {
  readonly timestamp: number
  readonly delay: number
  readonly cpu: number
  readonly memory: NodeJS.MemoryUsage
  readonly handles: number
  readonly loopUtilization: number
}

interface GcPause {
  readonly isMinor: boolean
  readonly startMs: number
  readonly durationMs: number
}

export interface DoctorProfile {
  readonly samples: ProcessSample[]
  readonly pauses: GcPause[]
}

/** CPU time, which a sampling profiler cannot tell from waiting for a CPU or in a system call. */
export interface CpuTime {
  readonly processMs: number
  /** Zero unless the system reports it, as Linux does. */
  readonly mainThreadMs: number
}

/** `cpu` is absent if the process runs release 0.6.0 or earlier. */
export type ProfileRecording =
  | { readonly tool: 'flame'; readonly profile: Profiler.Profile; readonly cpu?: CpuTime }
  | { readonly tool: 'heapprofiler'; readonly profile: HeapProfiler.SamplingHeapProfile }
  | { readonly tool: 'doctor'; readonly profile: DoctorProfile }

/** V8 has one heap sampler per thread. */
let isRecording = false

/**
 * Records what `{ tool, durationMs }` requests. The profiler is off again when this settles.
 * @throws if the request is invalid, another recording is in progress, or `signal` aborts
 */
export async function recordProfile(request: unknown, signal: AbortSignal): Promise<ProfileRecording> {
  const { tool, durationMs } = parseRequest(request)
  if (isRecording) throw new Error('another profile is being recorded')
  const wait = (): Promise<void> => delay(durationMs, undefined, { signal })
  const session = new Session()
  session.connect()
  isRecording = true
  try {
    if (tool === 'doctor') return { tool, profile: await sampleProcess(wait) }
    if (tool === 'flame') {
      await session.post('Profiler.enable')
      await session.post('Profiler.start')
      const cpu = await cpuTimeOf(wait)
      return { tool, cpu, profile: (await session.post('Profiler.stop')).profile }
    }
    // Short-lived objects are included, because they cause most garbage collection.
    const sampling = {
      samplingInterval: heapSamplingBytes,
      includeObjectsCollectedByMajorGC: true,
      includeObjectsCollectedByMinorGC: true,
    }
    await session.post('HeapProfiler.startSampling', sampling)
    await wait()
    return { tool, profile: (await session.post('HeapProfiler.stopSampling')).profile }
  } finally {
    session.disconnect()
    isRecording = false
  }
}

function parseRequest(request: unknown): { readonly tool: ClinicTool; readonly durationMs: number } {
  if (typeof request === 'object' && request !== null && 'tool' in request && 'durationMs' in request) {
    const tool = clinicTools.find((name) => name === request.tool)
    const durationMs = Number(request.durationMs)
    if (tool !== undefined && durationMs > 0 && durationMs <= durationMsMax) return { tool, durationMs }
  }
  throw new Error(`expected a tool (${clinicTools.join(', ')}) and durationMs from 1 to ${durationMsMax}`)
}

async function cpuTimeOf(wait: () => Promise<void>): Promise<CpuTime> {
  const usage = process.cpuUsage()
  const startMs = threadCpuMs()
  await wait()
  const { user, system } = process.cpuUsage(usage)
  return { processMs: (user + system) / 1000, mainThreadMs: threadCpuMs() - startMs }
}

/** Source: Linux, Documentation/scheduler/sched-stats.rst. */
function threadCpuMs(): number {
  try {
    return Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8'), 10) / 1e6
  } catch {
    return 0
  }
}

async function sampleProcess(wait: () => Promise<void>): Promise<DoctorProfile> {
  const profile: DoctorProfile = { samples: [], pauses: [] }
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const isMinor = entry.toJSON().detail.kind === constants.NODE_PERFORMANCE_GC_MINOR
      profile.pauses.push({
        isMinor,
        startMs: performance.timeOrigin + entry.startTime,
        durationMs: entry.duration,
      })
    }
  })
  observer.observe({ entryTypes: ['gc'] })
  const loopAtStart = performance.eventLoopUtilization()
  let previous = { atMs: performance.now(), cpu: process.cpuUsage() }
  const timer = setInterval(() => {
    const atMs = performance.now()
    const elapsedMs = atMs - previous.atMs
    const { user, system } = process.cpuUsage(previous.cpu)
    previous = { atMs, cpu: process.cpuUsage() }
    profile.samples.push({
      timestamp: performance.timeOrigin + atMs,
      delay: Math.max(0, elapsedMs - sampleIntervalMs),
      cpu: (user + system) / 1000 / elapsedMs,
      memory: process.memoryUsage(),
      handles: process.getActiveResourcesInfo().filter((type) => /^(TCP|UDP|Pipe|Process)/.test(type)).length,
      loopUtilization: Math.round(100 * performance.eventLoopUtilization(loopAtStart).utilization),
    })
  }, sampleIntervalMs)
  try {
    await wait()
    return profile
  } finally {
    clearInterval(timer)
    observer.disconnect()
  }
}
