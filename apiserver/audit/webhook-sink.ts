/**
 * Sends audit events to a webhook in batches. A batch is sent when it is full or after `waitMsMax`, and is
 * retried with exponential backoff. When the buffer is full, new events are counted and dropped.
 *
 * Source: kube-apiserver's --audit-webhook-* flags; k8s.io/apiserver/plugin/pkg/audit/{buffered,webhook}.
 */
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, sleep, type Timer, withDeadline } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { MetricCounter, Metrics } from '../../lib/platform/metrics.ts'
import type { HttpClient, Network } from '../../lib/platform/network.ts'
import type { WebhookConfig } from '../webhook.ts'
import type { AuditEvent, AuditSink } from './audit.ts'

export interface AuditWebhookOptions {
  readonly webhook: Pick<WebhookConfig, 'url' | 'tls' | 'bearerToken'>
  /** The maximum number of buffered events. */
  readonly bufferMax: number
  /** The maximum number of events per batch. */
  readonly batchMax: number
  readonly waitMsMax: number
  /** The initial retry delay. */
  readonly backoffMs: number
}

const connectTimeoutMs = 5_000
const sendTimeoutMs = 30_000
const attemptsMax = 5

export interface WebhookSinkParts {
  readonly clock: Clock
  readonly log: Log
  readonly metrics: Metrics
  readonly network: Pick<Network, 'httpClient'>
}

export class WebhookSink implements AuditSink {
  readonly #parts: WebhookSinkParts
  readonly #options: AuditWebhookOptions
  readonly #http: HttpClient
  readonly #dropped: MetricCounter
  #waiting: AuditEvent[] = []
  #timer: Timer | undefined
  #sending: Promise<void> | undefined

  constructor(parts: WebhookSinkParts, options: AuditWebhookOptions) {
    this.#parts = parts
    this.#options = options
    this.#http = parts.network.httpClient({ tls: options.webhook.tls, connectTimeoutMs })
    this.#dropped = parts.metrics.counter({
      name: 'apiserver_audit_error_total',
      help: 'Number of audit events that could not be delivered.',
      labels: ['plugin'],
    })
  }

  write(event: AuditEvent): void {
    const { bufferMax, batchMax, waitMsMax } = this.#options
    if (this.#waiting.length >= bufferMax) {
      this.#drop(1, 'the buffer is full')
      return
    }
    this.#waiting.push(event)
    if (this.#waiting.length >= batchMax) void this.#send()
    else
      this.#timer ??= this.#parts.clock.setTimer(waitMsMax, () => {
        void this.#send()
      })
  }

  /** Flushes the buffer without retries. */
  async close(): Promise<void> {
    await this.#sending
    await this.#send()
    this.#http.close()
  }

  #send(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#sending ??= this.#sendAll().finally(() => {
      this.#sending = undefined
    })
    return this.#sending
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const items = this.#waiting.splice(0, this.#options.batchMax)
      try {
        await this.#sendList(items)
      } catch (error) {
        this.#drop(items.length, messageOf(error))
      }
    }
  }

  async #sendList(items: readonly AuditEvent[]): Promise<void> {
    const { clock } = this.#parts
    const { webhook, backoffMs } = this.#options
    const headers: Record<string, string> = { 'content-type': 'application/json' }
    if (webhook.bearerToken !== undefined) headers['authorization'] = `Bearer ${webhook.bearerToken}`
    const list = { kind: 'EventList', apiVersion: 'audit.k8s.io/v1', metadata: {}, items }
    const call = { method: 'POST', url: webhook.url, headers, body: stringifyJson(list) }
    for (let attempt = 1; ; attempt += 1) {
      try {
        const attempted = `POST ${webhook.url}`
        const status = await withDeadline({ clock, timeoutMs: sendTimeoutMs, attempted }, async (signal) => {
          const response = await this.#http.request({ ...call, signal })
          response.body.cancel()
          return response.status
        })
        if (status < 300) return
        throw new Error(`${webhook.url} responded with ${status}`)
      } catch (error) {
        if (attempt >= attemptsMax) throw error
        await sleep(clock, backoffMs * 2 ** (attempt - 1))
      }
    }
  }

  #drop(count: number, reason: string): void {
    this.#dropped.add(count, { plugin: 'webhook' })
    this.#parts.log.error('dropped audit events', { count, reason })
  }
}
