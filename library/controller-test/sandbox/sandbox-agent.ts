/** The process that holds a sandbox's namespaces open, and serves the inner end of its relays. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import dnsPacket from 'dns-packet'
import { trusted } from '../../../api/meta/json.ts'
import { watchParent } from '../../../platform/node/parent.ts'
import { type Endpoint, openRelay } from './relay.ts'

export interface AgentConfig {
  readonly relays: readonly { readonly from: Endpoint; readonly to: Endpoint; readonly patienceMs?: number }[]
  /** Resolves every name to this namespace, where the stubs listen. */
  readonly servesDns: boolean
}

const { relays, servesDns } = trusted<AgentConfig>(JSON.parse(readFileSync(3, 'utf8')))
watchParent(() => process.kill(process.pid, 'SIGKILL'))
// Without relays, nothing else would keep the process alive.
process.stdin.ref()
for (const { from, to, patienceMs } of relays) await openRelay(from, () => to, patienceMs)
if (servesDns) {
  const socket = createSocket('udp4', (query, from) => socket.send(answer(query), from.port, from.address))
  await once(socket.bind(53, '127.0.0.1'), 'listening')
}
process.stdout.write('ready\n')

function answer(query: Buffer): Uint8Array {
  const { id, questions = [] } = dnsPacket.decode(query)
  const answers = questions
    .filter(({ type }) => type === 'A')
    .map(({ name }) => ({ type: 'A' as const, name, data: '127.0.0.1' }))
  const flags = dnsPacket.AUTHORITATIVE_ANSWER | dnsPacket.RECURSION_AVAILABLE
  return dnsPacket.encode({ type: 'response', id, flags, questions, answers })
}
