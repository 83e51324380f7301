/** Requests a profile from the health endpoint of a running process. */
import { deadlinesMs } from '../../platform/liveness.ts'
import type { ClinicTool, Recording } from '../../platform/node/profiling/recorder.ts'
import type { Platform } from '../../platform/platform.ts'
import type { TimelineEvents } from '../../platform/timeline.ts'
import { fetchText } from '../../platform/http-text.ts'

interface ProfileRequest {
  readonly healthUrl: string
  readonly token: string
  readonly durationMs: number
  /** Aborting it also stops the profiler in the process. */
  readonly signal?: AbortSignal
}

const transferTimeoutMs = 60_000

/** Resolves after `durationMs`. @throws if the process refuses, exits or does not respond */
export function fetchProfile(
  platform: Platform,
  request: ProfileRequest & { readonly tool: ClinicTool },
): Promise<Recording> {
  const { tool, durationMs } = request
  return post(platform, { ...request, timeoutMs: durationMs + transferTimeoutMs }, 'profile', {
    tool,
    durationMs,
  })
}

/** Starts a recording of at most `durationMs`. A duration of 0 ends it, and returns its events. */
export function switchTimeline(platform: Platform, request: ProfileRequest): Promise<TimelineEvents> {
  return post(platform, { ...request, timeoutMs: deadlinesMs.request }, 'timeline', request.durationMs)
}

async function post<T>(
  platform: Platform,
  request: ProfileRequest & { readonly timeoutMs: number },
  action: string,
  body: unknown,
): Promise<T> {
  const { timeoutMs, signal } = request
  const client = platform.network.httpClient({ connectTimeoutMs: deadlinesMs.call })
  try {
    const { status, text } = await fetchText(platform, client, {
      method: 'POST',
      url: `${request.healthUrl}/${action}`,
      headers: { authorization: `Bearer ${request.token}` },
      body: JSON.stringify(body),
      timeoutMs,
      signal,
    })
    if (status === 404) throw new Error('it was started by a release without this tool; restart the cluster')
    if (status !== 200) throw new Error(text.trim())
    return JSON.parse(text)
  } finally {
    client.close()
  }
}
