/**
 * The nftables, iptables and IPVS backends. Each caches what it applied, in order to send only changes. After
 * a failure it drops the cache, and the next sync starts from the kernel's state or rewrites everything.
 */
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { KernelRules } from './kernel-rules.ts'
import {
  type IpvsTable,
  ipvsDevice,
  ipvsFirewall,
  ipvsJumps,
  ipvsScripts,
  ipvsTable,
  parseIpvs,
} from './ipvs.ts'
import { iptablesInput, iptablesRemoval, missingJumps, serviceChainsIn } from './iptables.ts'
import { KernelTable } from './kernel-table.ts'
import { serviceTables } from './nft-script.ts'
import { type NetworkConfig, nftTable } from './nftables.ts'
import type { VirtualService } from './rules.ts'

export interface ProxyBackend {
  readonly name: 'nftables' | 'iptables' | 'ipvs'
  /** Checks that the kernel supports this backend, without changing anything. @throws ProcessError */
  probe(): Promise<void>
  /**
   * Programs the rules for `services`.
   * @throws ProcessError; some or all of the previous rules then remain
   */
  apply(services: readonly VirtualService[], network: NetworkConfig): Promise<void>
  /** Checks whether the rules were changed externally. If so, the next `apply` rewrites them. */
  verify(): Promise<void>
  /** Removes all rules, including those of earlier processes. */
  cleanup(): Promise<void>
}

/** The digest cache is cleared when it exceeds this size. */
const digestsMax = 200_000

function memoized(digest: TextHasher): TextHasher {
  const known = new Map<string, string>()
  return (text) => {
    const found = known.get(text)
    if (found !== undefined) return found
    if (known.size >= digestsMax) known.clear()
    const made = digest(text)
    known.set(text, made)
    return made
  }
}

/** Hashes text to 16 base32 characters. */
export type TextHasher = (text: string) => string

const probeTable = 'ip kube-proxy-probe'
const nftProbe = [
  `add table ${probeTable}`,
  `add chain ${probeTable} endpoint`,
  `add rule ${probeTable} endpoint meta l4proto tcp dnat to 127.0.0.2:9`,
  `add chain ${probeTable} nat { type nat hook prerouting priority dstnat ; }`,
  `add rule ${probeTable} nat ip daddr 127.0.0.3 numgen random mod 1 vmap { 0 : goto endpoint }`,
  `add rule ${probeTable} nat fib daddr type local ip daddr 127.0.0.3 accept`,
  `add chain ${probeTable} post { type nat hook postrouting priority srcnat ; }`,
  `add rule ${probeTable} post ip daddr 127.0.0.3 masquerade fully-random`,
  `delete table ${probeTable}`,
  '',
].join('\n')
const ipv6Probe = 'add table ip6 kube-proxy-probe\ndelete table ip6 kube-proxy-probe\n'

export function nftablesBackend(
  kernel: KernelRules,
  digest: TextHasher,
  family: IpFamily = 'IPv4',
): ProxyBackend {
  const table = new KernelTable(kernel, serviceTables[family])
  const shortDigest = memoized((text) => digest(text).slice(0, 8))
  return {
    name: 'nftables',
    probe: () => kernel.nft(family === 'IPv4' ? nftProbe : ipv6Probe),
    apply: (services, network) => table.apply(nftTable(services, network, shortDigest)),
    verify: () => table.verify(),
    cleanup: () => table.remove(),
  }
}

const iptablesProbe = [
  '*nat',
  ':KUBE-PROXY-PROBE - [0:0]',
  '-A KUBE-PROXY-PROBE -p tcp -m tcp --dport 9 -m statistic --mode random --probability 0.5 -j DNAT --to-destination 127.0.0.2:9',
  '-A KUBE-PROXY-PROBE -m addrtype --dst-type LOCAL -j RETURN',
  '-F KUBE-PROXY-PROBE',
  '-X KUBE-PROXY-PROBE',
  'COMMIT',
  '',
].join('\n')
const ownRule = /^-A KUBE-.*/gm

export function iptablesBackend(kernel: KernelRules, digest: TextHasher): ProxyBackend {
  const knownDigest = memoized(digest)
  let text: string | undefined
  /**
   * The output of `iptables-save` after the last full sync. Undefined if the rules have been updated since.
   */
  let listed: string | undefined
  let chains: ReadonlySet<string> = new Set()
  return {
    name: 'iptables',
    probe: () => kernel.iptablesRestore(iptablesProbe),
    async apply(services, network) {
      const isFirst = text === undefined
      const saved = isFirst ? await kernel.iptablesSave() : ''
      const input = iptablesInput({
        services,
        network,
        digest: knownDigest,
        stale: isFirst ? serviceChainsIn(saved) : chains,
        jumps: isFirst ? missingJumps(saved) : [],
      })
      if (input.text === text) return
      text = undefined
      await kernel.iptablesRestore(input.text)
      listed = isFirst ? (await kernel.iptablesSave()).match(ownRule)?.join() : undefined
      text = input.text
      chains = input.serviceChains
    },
    async verify() {
      const saved = await kernel.iptablesSave()
      const isIntact = listed !== undefined && listed === saved.match(ownRule)?.join()
      if (!isIntact || missingJumps(saved).length > 0) text = undefined
    },
    async cleanup() {
      text = undefined
      chains = new Set()
      await kernel.iptablesRestore(iptablesRemoval(await kernel.iptablesSave()))
    },
  }
}

/** `nodeAddresses` returns the addresses on which node ports are served. */
export function ipvsBackend(kernel: KernelRules, nodeAddresses: () => readonly string[]): ProxyBackend {
  /**
   * The table that IPVS holds. If this is 'unknown', the next `apply` reads the table from the kernel. If it
   * is undefined, as after a failure, the next `apply` clears the table.
   */
  let applied: IpvsTable | 'unknown' | undefined = 'unknown'
  let firewall = ''
  return {
    name: 'ipvs',
    probe: () => kernel.ipvs({ ip: [], ipvsadm: [] }),
    async apply(services, network) {
      const next = ipvsTable(services, nodeAddresses())
      const known = applied
      const isFirst = typeof known !== 'object'
      applied = undefined
      const scripts = ipvsScripts(known === 'unknown' ? parseIpvs(await kernel.listIpvs()) : known, next)
      if (scripts.ip.length + scripts.ipvsadm.length > 0) await kernel.ipvs(scripts)
      const text = ipvsFirewall(services, network, nodeAddresses())
      if (isFirst || text !== firewall) await kernel.iptablesRestore(text)
      firewall = text
      if (isFirst) await jumpOnce(kernel)
      applied = next
    },
    async verify() {
      applied &&= 'unknown'
    },
    async cleanup() {
      applied = undefined
      firewall = ''
      await kernel.ipvs({ ip: [`link del ${ipvsDevice}`], ipvsadm: ['-C'] })
      const saved = await kernel.iptablesSave()
      const lines = ipvsJumps.flatMap(({ table, rule }) => {
        const chain = rule.replace(/^.* /, '')
        if (!saved.includes(`:${chain} `)) return []
        const jump = saved.includes(`-A ${rule}`) ? [`-D ${rule}`] : []
        return [`*${table}`, `:${chain} - [0:0]`, ...jump, `-X ${chain}`, 'COMMIT']
      })
      if (lines.length > 0) await kernel.iptablesRestore(`${lines.join('\n')}\n`)
    },
  }
}

async function jumpOnce(kernel: KernelRules): Promise<void> {
  const saved = await kernel.iptablesSave()
  const missing = ipvsJumps.filter(({ rule }) => !saved.includes(`-A ${rule}`))
  const lines = missing.flatMap(({ table, rule }) => [`*${table}`, `-I ${rule}`, 'COMMIT'])
  if (lines.length > 0) await kernel.iptablesRestore(`${lines.join('\n')}\n`)
}
