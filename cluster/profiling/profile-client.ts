/** Requests a profile from the health endpoint of a running process. */
import type { ClinicTool, Recording } from '../../platform/node/profiling/recorder.ts'
import type { Platform } from '../../platform/platform.ts'
import { fetchText } from '../health/http-text.ts'

interface ProfileRequest {
  readonly healthUrl: string
  readonly token: string
  readonly tool: ClinicTool
  readonly durationMs: number
  /** Aborting it also stops the profiler in the process. */
  readonly signal?: AbortSignal
}

const transferTimeoutMs = 60_000

/** Resolves after `durationMs`. @throws if the process refuses, exits or does not respond */
export async function fetchProfile(platform: Platform, request: ProfileRequest): Promise<Recording> {
  const { tool, durationMs, signal } = request
  const client = platform.network.httpClient({ connectTimeoutMs: 5_000 })
  try {
    const { status, text } = await fetchText(platform, client, {
      method: 'POST',
      url: `${request.healthUrl}/profile`,
      headers: { authorization: `Bearer ${request.token}` },
      body: JSON.stringify({ tool, durationMs }),
      timeoutMs: durationMs + transferTimeoutMs,
      signal,
    })
    if (status === 404) throw new Error('it was started by a release without profiling; restart the cluster')
    if (status !== 200) throw new Error(text.trim())
    return JSON.parse(text)
  } finally {
    client.close()
  }
}
