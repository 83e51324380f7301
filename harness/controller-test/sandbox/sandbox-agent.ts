/**
 * The process that holds a sandbox's namespaces open, and serves the inner end of its relays. After `ready`,
 * it prints each lookup and connection that fails as a line of JSON.
 */
import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import dnsPacket from 'dns-packet'
import { trusted } from '../../../lib/api/meta/json.ts'
import { watchParent } from '../../../lib/platform/node/parent.ts'
import { type RelayAddress, openSandboxRelay } from './relay.ts'

export interface AgentConfig {
  readonly relays: readonly {
    readonly from: RelayAddress
    readonly to: RelayAddress
    readonly patienceMs?: number
  }[]
  /** Set if the sandbox has a network of its own. With stubs, every name resolves. */
  readonly network: { readonly apiserverAddress: string; readonly hasStubs: boolean } | undefined
}

/** A connection that failed. Without a `port`, it was the DNS lookup of `host` that failed. */
export interface Unreachable {
  readonly host: string
  readonly port?: number
  readonly isByName?: boolean
}

/** This address is local to the namespace, like all of 10.0.0.0/8, but no pod or Service has it. */
const stubAddress = '10.255.255.254'
const apiserverName = /^kubernetes(\.default(\.svc(\.cluster\.local)?)?)?$/i
const nameError = 3
const pollMs = 250
/** The reset that refuses a connection has sequence number 0 (RFC 9293, section 3.10.7.1). */
const refusalRules = `table ip skedia {
  set refused { type ipv4_addr . inet_service; flags dynamic; size 256; }
  chain output {
    type filter hook output priority 0
    ip saddr 10.0.0.0/8 tcp flags rst tcp sequence 0 add @refused { ip saddr . tcp sport }
  }
}`

const { relays, network } = trusted<AgentConfig>(JSON.parse(readFileSync(3, 'utf8')))
watchParent(() => process.kill(process.pid, 'SIGKILL'))
// Without relays, nothing else would keep the process alive.
process.stdin.ref()
for (const { from, to, patienceMs } of relays) await openSandboxRelay(from, () => to, patienceMs)
if (network) {
  const socket = createSocket('udp4', (query, from) => socket.send(answer(query), from.port, from.address))
  await once(socket.bind(53, '127.0.0.1'), 'listening')
  // Ignore a failure of nft. Refused connections then show only in the controller's own output.
  await nft(refusalRules).then(
    () => {
      void reportRefusals().catch(() => {})
    },
    () => {},
  )
}
process.stdout.write('ready\n')

function answer(query: Buffer): Uint8Array {
  const { id, questions = [] } = dnsPacket.decode(query)
  const { name = '', type } = questions[0] ?? {}
  const data = apiserverName.test(name) ? network?.apiserverAddress : network?.hasStubs && stubAddress
  if (!data && type === 'A') report({ host: name })
  const answers = data && type === 'A' ? [{ type, name, data }] : []
  const flags = dnsPacket.AUTHORITATIVE_ANSWER | dnsPacket.RECURSION_AVAILABLE | (data ? 0 : nameError)
  return dnsPacket.encode({ type: 'response', id, flags, questions, answers })
}

/** Runs nft only after the kernel's count of failed attempts to connect has risen. */
async function reportRefusals(): Promise<never> {
  for (let known = '0'; ; await pause(pollMs)) {
    const [, failures = known] =
      /^Tcp:(?: -?\d+){6} (\d+)/m.exec(readFileSync('/proc/net/snmp', 'utf8')) ?? []
    if (failures === known) continue
    known = failures
    const listing = await nft('list set ip skedia refused')
    for (const [element, host = '', port] of listing.matchAll(/(10\.[\d.]+) \. (\d+)/g)) {
      report({ host, port: Number(port), isByName: host === stubAddress })
      await nft(`delete element ip skedia refused { ${element} }`)
    }
  }
}

/** An ordinary user's PATH may lack the directory of nft. */
async function nft(command: string): Promise<string> {
  return (await promisify(execFile)('sh', ['-c', 'PATH=$PATH:/usr/sbin:/sbin exec nft "$0"', command])).stdout
}

function report(target: Unreachable): void {
  process.stdout.write(`${JSON.stringify(target)}\n`)
}
