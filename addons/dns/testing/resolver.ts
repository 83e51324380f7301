/** A DNS client and an upstream server for tests. */
import { type Answer, decode, encode, type RecordType } from 'dns-packet'
import type { Address, Network } from '../../../lib/platform/network.ts'
import { framed, readFrames } from '../stream.ts'

export interface LookupResult {
  /** `NOERROR`, `NXDOMAIN`, … */
  readonly code: string
  /** `A 10.96.0.1`, `SRV 443 kubernetes.default.svc.cluster.local`, … in the order of the answer. */
  readonly records: readonly string[]
  readonly isTruncated: boolean
  readonly authorities: readonly string[]
}

export interface Question {
  readonly server: Address
  readonly name: string
  readonly type?: RecordType
  readonly transport?: 'udp' | 'tcp'
  readonly ednsSize?: number
}

const codes = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED']

/** Sends a query and waits for its response. */
export async function lookUp(network: Network, question: Question): Promise<LookupResult> {
  const { server, name, type = 'A', transport = 'udp', ednsSize } = question
  const bytes = encode({
    type: 'query',
    id: 7,
    flags: 0x100,
    questions: [{ name, type }],
    ...(ednsSize === undefined ? {} : { additionals: [optOf(ednsSize)] }),
  })
  if (transport === 'udp') return describe(await overDatagrams(network, server, bytes))
  const connection = await network.dialBytes({ address: server, timeoutMs: 1000 })
  await connection.write(framed(bytes))
  for await (const reply of readFrames(connection)) {
    connection.cancel()
    return describe(reply)
  }
  throw new Error('the connection ended without an answer')
}

async function overDatagrams(network: Network, server: Address, bytes: Uint8Array): Promise<Uint8Array> {
  let settle: (reply: Uint8Array) => void = () => {}
  const answered = new Promise<Uint8Array>((resolve) => {
    settle = resolve
  })
  const port = await network.openDatagrams({
    address: { host: '0.0.0.0', port: 0 },
    onDatagram: (reply) => settle(reply.slice()),
  })
  port.send(bytes, server)
  const reply = await answered
  await port.close()
  return reply
}

function describe(bytes: Uint8Array): LookupResult {
  const reply = decode(Buffer.from(bytes))
  return {
    code: codes[(bytes[3] ?? 0) & 15] ?? '',
    records: (reply.answers ?? []).map(textOf),
    authorities: (reply.authorities ?? []).map((record) => record.type),
    isTruncated: reply.flag_tc,
  }
}

function textOf(record: Answer): string {
  if (record.type === 'SRV') return `SRV ${record.data.port} ${record.data.target}`
  return 'data' in record ? `${record.type} ${String(record.data)}` : record.type
}

function optOf(udpPayloadSize: number): Answer {
  return {
    type: 'OPT',
    name: '.',
    udpPayloadSize,
    extendedRcode: 0,
    ednsVersion: 0,
    flags: 0,
    flag_do: false,
    options: [],
  }
}

/** Serves `answers` and counts queries. Other names are NXDOMAIN, for 5 s. */
export async function startUpstreamResolver(
  network: Network,
  address: Address,
  answers: Readonly<Record<string, readonly Answer[]>>,
): Promise<{ readonly address: Address; readonly queries: string[]; close(): Promise<void> }> {
  const queries: string[] = []
  const answerTo = (bytes: Uint8Array): Uint8Array => {
    const query = decode(Buffer.from(bytes))
    const name = query.questions?.[0]?.name ?? ''
    queries.push(name)
    const found = answers[name.toLowerCase()]
    const flags = 0x180 | (found ? 0 : 3)
    return encode({
      type: 'response',
      id: query.id,
      flags,
      questions: query.questions,
      answers: found?.slice(),
      authorities: found
        ? []
        : [{ type: 'SOA', name: '.', ttl: 5, data: { mname: 'a', rname: 'b', minimum: 5 } }],
    })
  }
  const port = await network.openDatagrams({
    address,
    onDatagram: (bytes, from) => {
      const reply = answerTo(bytes)
      const isShort = reply.length <= 512
      if (!isShort) reply[2] = (reply[2] ?? 0) | 2
      port.send(isShort ? reply : truncated(reply, bytes.length), from)
    },
  })
  const listener = await network.listenBytes({
    address: port.address,
    onConnection: (connection) => {
      void (async () => {
        for await (const query of readFrames(connection)) await connection.write(framed(answerTo(query)))
      })()
    },
  })
  return {
    address: port.address,
    queries,
    close: async () => {
      await Promise.all([port.close(), listener.close()])
    },
  }
}

/** Keeps only the header and the question. */
function truncated(reply: Uint8Array, questionEnd: number): Uint8Array {
  const short = reply.slice(0, questionEnd)
  short.fill(0, 6, 12)
  return short
}
