/**
 * `npm run bench -- apiserver`: one API server on three store members and, optionally, kube-apiserver on
 * three etcd members. Both keep running and are measured alternately, row by row.
 */
import { once } from 'node:events'
import type { Agent } from 'node:https'
import { setTimeout as delay } from 'node:timers/promises'
import { jsonMediaType, protobufMediaType } from '../../../lib/api/meta/codec.ts'
import { requirePrograms } from '../../../harness/real/children.ts'
import { bin, printHeading, printRow } from '../driver.ts'
import { memoryOf } from '../memory.ts'
import { closedLoop, quantile } from '../store/closed-loop.ts'
import { type Contender, contender } from './contender.ts'
import { BenchPodClient } from './pod-client.ts'

export interface ApiserverBenchOptions {
  readonly kubeApiserver?: string
  readonly seconds: number
  readonly clients: readonly number[]
  readonly formats: readonly (typeof benchFormats)[number][]
  readonly only: string
  readonly http1?: true
  readonly pods: number
  readonly watches: number
  readonly port: number
}

/** One request; `n` counts those of all clients. */
type Work = (client: BenchPodClient, n: number) => Promise<void>

export const benchFormats = ['json', 'protobuf'] as const
const mediaTypes = { json: jsonMediaType, protobuf: protobufMediaType } as const
/** The burst of new connections, and the concurrent creates that it competes with. */
const burst = { connections: 90, clients: 100 } as const
/** Each verb first runs unmeasured, so that V8 has compiled its path. */
const warmUpClients = 20
/** Samples per sequential measurement. */
const samples = 10
/** kube-apiserver's limit per connection. */
const streamsMax = 100

export async function benchApiserver(options: ApiserverBenchOptions): Promise<void> {
  if (options.kubeApiserver) requirePrograms('etcd', options.kubeApiserver)
  const { kubeApiserver, port, pods, watches } = options
  const only = new RegExp(options.only)
  const all = [
    contender('skedia', bin, port + 1, 3),
    ...(kubeApiserver ? [contender('etcd', kubeApiserver, port + 11, 3)] : []),
  ]
  const row = async (label: string, measure: (one: Contender) => Promise<string> | string): Promise<void> => {
    if (!only.test(label)) return
    const cells = [label]
    for (const one of all) cells.push(await measure(one))
    printRow(cells)
  }
  const works: Readonly<Record<string, Work>> = {
    get: (client, n) => client.read(`/p${n % pods}`),
    [`list of ${Math.min(500, pods)}`]: (client) => client.read('?limit=500'),
    patch: (client, n) => client.patch(`p${n % pods}`),
    create: (client) => client.create('kube-public'),
  }
  try {
    await Promise.all(all.map((one) => startFilled(one, pods)))
    printHeading(['', ...all.map(({ name }) => name)])
    await row(`memory with ${pods} pods`, memory)
    for (const format of options.formats) {
      const mediaType = mediaTypes[format]
      await row(`list of all ${pods}, ${format}`, (one) => wholeList(clientOf(one, mediaType)))
      for (const [verb, work] of Object.entries(works)) {
        const measure = (one: Contender, clients: number): Promise<string> =>
          underLoad(one, work, {
            mediaType,
            clients,
            seconds: options.seconds,
            isHttp1: options.http1 === true,
          })
        const labelOf = (clients: number): string => `${verb}, ${format}, ${clients} clients`
        if (!options.clients.some((clients) => only.test(labelOf(clients)))) continue
        for (const one of all) await measure(one, warmUpClients)
        for (const clients of options.clients) await row(labelOf(clients), (one) => measure(one, clients))
      }
      await row(`a patch reaches ${watches} watches, ${format}`, (one) => fanOut(one, mediaType, watches))
    }
    await row(`${burst.connections} new connections under load`, connectionBurst)
    await row('memory at the end', memory)
  } finally {
    for (const { sessions, server, store } of all) {
      for (const session of sessions) session.destroy()
      await server.close()
      await store.close()
    }
  }
}

function clientOf({ server, sessions }: Contender, mediaType: string, agent?: Agent): BenchPodClient {
  const session = server.connect()
  session.once('connect', () => session.setLocalWindowSize(2 ** 30))
  sessions.push(session)
  return new BenchPodClient(session, mediaType, agent)
}

async function startFilled(one: Contender, pods: number): Promise<void> {
  await one.store.start(one.members)
  await one.server.start()
  const client = clientOf(one, jsonMediaType)
  const names = Array.from({ length: pods }, (_, n) => `p${n}`).values()
  await Promise.all(
    Array.from({ length: 20 }, async () => {
      for (const name of names) await client.create('default', name)
    }),
  )
  // Skedia fills its watch cache at the first list.
  await client.read('?limit=1')
}

function memory({ server }: Contender): string {
  return `${Math.round(memoryOf(server.pid).pssMb)} MB`
}

async function underLoad(
  one: Contender,
  work: Work,
  load: {
    readonly mediaType: string
    readonly clients: number
    readonly seconds: number
    readonly isHttp1: boolean
  },
): Promise<string> {
  const agent = load.isHttp1 ? one.server.agent() : undefined
  const client = clientOf(one, load.mediaType, agent)
  // The handshakes are not part of the measurement.
  await Promise.all(Array.from({ length: agent ? load.clients : 1 }, (_, n) => work(client, n)))
  const pids = new Map([['server', one.server.pid]])
  const { perSecond, p99Ms, cpuUs, failed } = await closedLoop({
    ...load,
    pids,
    request: (n) => work(client, n),
  })
  agent?.destroy()
  if (perSecond === 0) return `no response within ${load.seconds} s`
  return `${Math.round(perSecond)}/s, p99 ${p99Ms.toFixed(1)} ms, CPU ${Math.round(cpuUs['server'] ?? 0)} µs${failed > 0 ? `, ${failed} failed` : ''}`
}

/** The time from dialling until the first response, while other clients create pods. */
async function connectionBurst(one: Contender): Promise<string> {
  const writer = clientOf(one, jsonMediaType)
  let isOver = false
  const write = async (): Promise<void> => {
    do await writer.create('kube-public')
    while (!isOver)
  }
  const connectAll = async (): Promise<number[]> => {
    await delay(1_000) // the load reaches its full rate
    const startMs = performance.now()
    const connect = (): Promise<number> =>
      clientOf(one, jsonMediaType)
        .read('/p0')
        .then(() => performance.now() - startMs)
    return await Promise.all(Array.from({ length: burst.connections }, connect)).finally(
      () => (isOver = true),
    )
  }
  const [times] = await Promise.all([connectAll(), ...Array.from({ length: burst.clients }, write)])
  return describeTimes(Float64Array.from(times))
}

function wholeList(client: BenchPodClient): Promise<string> {
  return timed(() => client.read(''))
}

async function fanOut(one: Contender, mediaType: string, count: number): Promise<string> {
  const writer = clientOf(one, mediaType)
  const readers = Array.from({ length: Math.ceil(count / streamsMax) }, () => clientOf(one, mediaType))
  const streams = await Promise.all(
    Array.from({ length: count }, (_, n) => (readers[n % readers.length] ?? writer).watch('p0')),
  )
  try {
    return await timed(() =>
      Promise.all([...streams.map((stream) => once(stream, 'data')), writer.patch('p0')]),
    )
  } finally {
    for (const stream of streams) stream.close()
  }
}

async function timed(run: () => Promise<unknown>): Promise<string> {
  const times = new Float64Array(samples)
  for (const index of times.keys()) {
    const startMs = performance.now()
    await run()
    times[index] = performance.now() - startMs
  }
  return describeTimes(times)
}

function describeTimes(times: Float64Array): string {
  times.sort()
  return `median ${quantile(times, 0.5).toFixed(1)} ms, at most ${quantile(times, 1).toFixed(1)} ms`
}
