/** Requests a profile from the health endpoint of a running process. */
import { deadlinesMs } from '../../../lib/platform/timeouts/liveness.ts'
import type { ClinicTool, ProfileRecording } from '../../../lib/platform/node/profiling/recorder.ts'
import { SourceNames } from '../../../lib/platform/node/profiling/source-names.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { TimelineEvents } from '../../../lib/platform/instrumentation/timeline.ts'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'

interface ProfileRequest {
  readonly healthUrl: string
  readonly token: string
  readonly durationMs: number
  /** Aborting the request also stops the profiler in the process. */
  readonly signal?: AbortSignal
}

const transferTimeoutMs = 60_000

/** The first of these metrics counts an apiserver's requests, and the second a member's. */
const requestCounters = /^(?:apiserver_request_total|grpc_server_handled_total)\{.*\} (\d+)$/gm

/**
 * Resolves after `durationMs`, with source names in the frames. `requests` is how many the process served.
 * @throws if the process refuses, exits or does not respond
 */
export async function fetchProfile(
  platform: Platform,
  request: ProfileRequest & { readonly tool: ClinicTool },
): Promise<{ readonly recording: ProfileRecording; readonly requests: number }> {
  const { tool, durationMs } = request
  const patient = { ...request, timeoutMs: durationMs + transferTimeoutMs }
  const countRequests = async (): Promise<number> =>
    [...(await call(platform, patient, 'metrics')).matchAll(requestCounters)].reduce(
      (sum, [, count]) => sum + Number(count),
      0,
    )
  const before = await countRequests()
  const text = await call(platform, patient, 'profile', { tool, durationMs })
  const requests = (await countRequests()) - before
  return { recording: new SourceNames().inRecording(JSON.parse(text)), requests }
}

/** Starts a recording of at most `durationMs`. A duration of 0 ends it, and returns its events. */
export async function switchTimeline(platform: Platform, request: ProfileRequest): Promise<TimelineEvents> {
  return JSON.parse(
    await call(platform, { ...request, timeoutMs: deadlinesMs.request }, 'timeline', request.durationMs),
  )
}

async function call(
  platform: Platform,
  request: ProfileRequest & { readonly timeoutMs: number },
  action: string,
  body?: unknown,
): Promise<string> {
  const { timeoutMs, signal } = request
  const client = platform.network.httpClient({ connectTimeoutMs: deadlinesMs.call })
  try {
    const { status, text } = await fetchText(platform, client, {
      method: body === undefined ? 'GET' : 'POST',
      url: `${request.healthUrl}/${action}`,
      headers: { authorization: `Bearer ${request.token}` },
      body: JSON.stringify(body),
      timeoutMs,
      signal,
    })
    if (status === 404) throw new Error('it was started by a release without this tool; restart the cluster')
    if (status !== 200) throw new Error(text.trim())
    return text
  } finally {
    client.close()
  }
}
