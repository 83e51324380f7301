/** Finds out what a client sees on each row of the table. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { defined, messageOf } from '../../../../lib/platform/assert.ts'
import { createSelfSigned } from '../../../../lib/platform/node/certificates.ts'
import type { AgentCommand, ExchangeProbe } from './agent.ts'
import { nodePort, workloadPorts, serviceAddress, workloadOf } from './workload.ts'

/** A cluster of three machines, in which agents named `host` and `bridge` run beside the pods. */
export interface EffectsSite {
  /** The directory of the agents. */
  readonly shared: string
  readonly clusterDir: string
  /** The URL of the apiserver of n1. */
  readonly apiserver: string
}

/** A client's results by row, such as `Pod to pod, new TCP`. */
export type EffectsColumn = Readonly<Record<string, string>>

/** Long enough for TCP to send its SYN three times. */
const timeoutMs = 4_000
const recoveryTimeoutMs = 120_000
const pollMs = 200
const targetPath = '/api/v1/namespaces/default/pods/target'

/** Without a `host`, the client dials the target's own address. */
const packetPaths: Readonly<Record<string, { readonly client: string } & Partial<ExchangeProbe>>> = {
  'Pod to pod': { client: 'client' },
  'Pod to Service': { client: 'client', host: serviceAddress, count: 100 },
  'Neighbour to pod': { client: 'neighbour' },
  'Neighbour to Service': { client: 'neighbour', host: serviceAddress, count: 100 },
  'Node to pod': { client: 'node-client' },
  'Host to pod': { client: 'bridge' },
  'Published port': { client: 'host', host: '127.0.0.1', port: nodePort },
}

const apiPaths: Readonly<Record<string, string>> = {
  'Webhook, call': '/api/v1/namespaces/default/secrets?dryRun=All',
  'Extension server, call': '/apis/effects.test/v1/times',
  'Extension server, open stream': '/apis/effects.test/v1/times?watch=true',
  'Kubelet, call': `${targetPath}/log?tailLines=1`,
  'Kubelet, open stream': `${targetPath}/log?tailLines=1&follow=true`,
}

export const effectRows: readonly string[] = [
  ...Object.keys(packetPaths).flatMap((path) =>
    ['new TCP', 'open TCP', 'new UDP', 'open UDP'].map((flow) => `${path}, ${flow}`),
  ),
  ...Object.keys(apiPaths),
]

/** Writes the agent and its certificate, and the objects as `workload.json`. */
export async function writeWorkload(shared: string, nodePath: string): Promise<void> {
  const names = { commonName: 'target', dnsNames: ['target.default.svc'], ipAddresses: [] }
  const { certificate, privateKey } = await createSelfSigned({ ...names, days: 1 })
  const items = workloadOf(shared, nodePath, certificate)
  copyFileSync(new URL('./agent.js', import.meta.url), `${shared}/agent.mjs`)
  writeFileSync(`${shared}/server.pem`, `${certificate}\n${privateKey}`)
  writeFileSync(`${shared}/workload.json`, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
}

export class Probes {
  readonly #site: EffectsSite
  readonly #streams = new Map<string, IncomingMessage>()
  #targetAddress = ''

  constructor(site: EffectsSite) {
    this.#site = site
  }

  /** Waits until every row works, and leaves the open flows open. */
  async prepare(): Promise<void> {
    for (const endMs = performance.now() + recoveryTimeoutMs; ; await sleep(pollMs)) {
      const problems = await this.#openFlows().catch(messageOf)
      if (problems === '') return
      if (performance.now() > endMs) throw new Error(`timed out waiting for every path to work: ${problems}`)
    }
  }

  /** Probes these rows at the same time. With `keep`, it first replaces the open flows. */
  async observe(wanted: readonly string[], openFlows: 'open' | 'keep' = 'open'): Promise<EffectsColumn> {
    const resultOf = async (row: string): Promise<string> => {
      const [, path, age, protocol = ''] = /^(.*), (new|open) (TCP|UDP)$/.exec(row) ?? []
      if (path)
        return summaryOf(await this.#exchange(path, { protocol, flow: age === 'new' ? age : openFlows }))
      const url = defined(apiPaths[row], row)
      if (row.endsWith('call')) return Promise.race([this.#call(url), sleep(timeoutMs, 'silent')])
      if (openFlows === 'keep') {
        this.#streams.get(row)?.destroy()
        this.#streams.set(row, await this.#request(url))
      }
      return Promise.race([nextTime(defined(this.#streams.get(row), row)), sleep(timeoutMs, 'silent')])
    }
    return Object.fromEntries(await Promise.all(wanted.map(async (row) => [row, await resultOf(row)])))
  }

  /**
   * The percentage of single datagrams that get no answer. A batch must fit into the server's socket buffer.
   */
  async lossPercent(path: string): Promise<number> {
    const batches = Array.from({ length: 8 }, async (_, at) => {
      await sleep(at * pollMs)
      return this.#exchange(path, { protocol: 'UDP', flow: 'new', count: 50, isSentOnce: true })
    })
    const results = (await Promise.all(batches)).flat()
    return (100 * results.filter((result) => result !== 'ok').length) / results.length
  }

  close(): void {
    for (const stream of this.#streams.values()) stream.destroy()
  }

  async #openFlows(): Promise<string> {
    for (const name of ['target', 'spare']) await this.#command(name, { kind: 'serve', ...workloadPorts })
    const { status } = JSON.parse(await text(await this.#request(targetPath)))
    this.#targetAddress = defined(status.podIP, 'the address of the target')
    const results = Object.entries(await this.observe(effectRows, 'keep'))
    return results
      .filter(([, result]) => result !== 'ok')
      .map(([row, result]) => `${row}: ${result}`)
      .join('; ')
  }

  #exchange(
    path: string,
    how: Pick<ExchangeProbe, 'protocol' | 'flow'> & Partial<ExchangeProbe>,
  ): Promise<readonly string[]> {
    const { client, ...own } = defined(packetPaths[path], path)
    const defaults = { host: this.#targetAddress, port: workloadPorts.echoPort, count: 3, timeoutMs }
    return this.#command(client, { kind: 'exchange', ...defaults, ...own, ...how })
  }

  async #command(name: string, command: AgentCommand): Promise<readonly string[]> {
    const options = { socketPath: `${this.#site.shared}/${name}.sock`, method: 'POST', agent: false }
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      httpRequest(options, resolve).on('error', reject).end(JSON.stringify(command))
    })
    return JSON.parse(await text(response))
  }

  /** The webhook's warning proves that it was called. */
  async #call(path: string): Promise<string> {
    const secret = path.includes('secrets') ? JSON.stringify({ metadata: { name: 'probe' } }) : undefined
    const response = await this.#request(path, secret)
    const { statusCode = 0, headers } = response
    const body = await text(response)
    if (statusCode < 300 && (secret === undefined || headers.warning?.includes('seen'))) return 'ok'
    return /refused/i.test(body) ? 'refused' : `${statusCode} ${body}`
  }

  #request(path: string, body?: string): Promise<IncomingMessage> {
    const { apiserver, clusterDir } = this.#site
    const ca = readFileSync(`${clusterDir}/pki/ca.crt`)
    const cert = readFileSync(`${clusterDir}/pki/admin.crt`)
    const key = readFileSync(`${clusterDir}/pki/admin.key`)
    const options = {
      ca,
      cert,
      key,
      agent: false,
      method: body ? 'POST' : 'GET',
      headers: { 'content-type': 'application/json' },
    }
    return new Promise((resolve, reject) => {
      httpsRequest(apiserver + path, options, resolve)
        .on('error', reject)
        .end(body)
    })
  }
}

/** The target streams the time. Only a time after this call shows that the stream still works. */
function nextTime(stream: IncomingMessage): Promise<string> {
  const nowMs = Date.now()
  return new Promise((resolve) => {
    if (stream.destroyed) resolve('closed')
    stream.on('error', () => resolve('closed')).on('close', () => resolve('closed'))
    stream.on(
      'data',
      (data) =>
        String(data)
          .split('\n')
          .some((line) => Number(line) > nowMs) && resolve('ok'),
    )
  })
}

/**
 * Summarizes the results of 100 flows. Between 25 and 75 failures count as "half", which is a margin of five
 * standard deviations. If each retransmission chose a new endpoint, at most an eighth of the flows would
 * fail.
 */
function summaryOf(results: readonly string[]): string {
  const failed = results.filter((result) => result !== 'ok')
  const share = failed.length / results.length
  const kinds = [...new Set(failed)].join(' or ')
  if (share === 0) return 'ok'
  if (share === 1) return kinds
  return Math.abs(share - 0.5) <= 0.25 ? `½ ${kinds}` : `${failed.length} of ${results.length} ${kinds}`
}
