/** A client of the health endpoints. An unreachable process is a result, not an error. */
import type { Clock } from '../../../lib/platform/clock.ts'
import { formatAddress, type HttpClient } from '../../../lib/platform/network.ts'
import { stretched } from '../../../lib/platform/timeouts/slowdown.ts'
import { type ProcessSpec, portOf } from '../../definition/cluster-file.ts'
import type { HealthStatus } from '../../../lib/component/health-server.ts'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'

/** On a busy machine, a healthy process can take half a second to respond. */
export const healthTimeoutMs = 2_000

/** Undefined if the process does not respond. */
export async function fetchHealth(
  platform: { readonly clock: Clock },
  client: HttpClient,
  spec: ProcessSpec,
): Promise<HealthStatus | undefined> {
  try {
    const { status, text } = await fetchText({ clock: stretched(platform.clock) }, client, {
      url: `${healthUrl(spec)}/status`,
      timeoutMs: healthTimeoutMs,
    })
    if (status !== 200) return undefined
    const parsed: unknown = JSON.parse(text)
    return isHealthStatus(parsed) ? parsed : undefined
  } catch {
    return undefined // refused, reset or timed out
  }
}

/** Sends `POST /<action>` with the fault token. @returns the response body, or undefined on failure */
export async function actOn(
  platform: { readonly clock: Clock },
  client: HttpClient,
  options: {
    readonly url: string
    readonly action: string
    readonly token: string
    readonly request?: unknown
  },
): Promise<string | undefined> {
  try {
    const { status, text } = await fetchText({ clock: stretched(platform.clock) }, client, {
      method: 'POST',
      url: `${options.url}/${options.action}`,
      headers: { authorization: `Bearer ${options.token}` },
      body: JSON.stringify(options.request),
      timeoutMs: 2_000,
    })
    return status === 200 ? text : undefined
  } catch {
    return undefined // refused, reset or timed out
  }
}

/** The origin of a process's health endpoint, without a path. */
export function healthUrl(spec: ProcessSpec): string {
  return `http://${formatAddress({ host: spec.host, port: portOf(spec, 'health') })}`
}

function isHealthStatus(value: unknown): value is HealthStatus {
  return (
    typeof value === 'object' &&
    value !== null &&
    'name' in value &&
    typeof value.name === 'string' &&
    'ready' in value &&
    typeof value.ready === 'boolean'
  )
}
