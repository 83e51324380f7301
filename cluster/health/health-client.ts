/** Asks the health endpoints of a cluster's processes. Silence within the time given is an answer too. */
import type { Clock } from '../../platform/clock.ts'
import { formatAddress, type HttpClient } from '../../platform/network.ts'
import { type ProcessSpec, portOf } from '../cluster-file.ts'
import type { HealthStatus } from './health-server.ts'
import { fetchText } from './http-text.ts'

/** A process is called silent after this. On a busy machine a healthy one can take half a second. */
export const healthTimeoutMs = 2_000

/** The process's own word; undefined when it does not answer. */
export async function askHealth(
  platform: { readonly clock: Clock },
  client: HttpClient,
  spec: ProcessSpec,
): Promise<HealthStatus | undefined> {
  try {
    const { status, text } = await fetchText(platform, client, {
      url: `${healthUrl(spec)}/status`,
      timeoutMs: healthTimeoutMs,
    })
    if (status !== 200) return undefined
    const parsed: unknown = JSON.parse(text)
    return isHealthStatus(parsed) ? parsed : undefined
  } catch {
    return undefined // refused, reset or silent: it does not answer
  }
}

/** `POST /<action>` with the cluster's fault token. @returns the answer; undefined when it was not done */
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
    const { status, text } = await fetchText(platform, client, {
      method: 'POST',
      url: `${options.url}/${options.action}`,
      headers: { authorization: `Bearer ${options.token}` },
      body: JSON.stringify(options.request),
      timeoutMs: 2_000,
    })
    return status === 200 ? text : undefined
  } catch {
    return undefined // it does not answer: nothing was cut or healed
  }
}

/** Without a path. */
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
