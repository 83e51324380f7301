/**
 * Renders virtual services for IPVS, like kube-proxy's ipvs mode. Pure.
 *
 *     an address on kube-ipvs0 ─▶ virtual server 10.96.0.1:443 ─▶ round robin ─▶ endpoint
 *
 * Each Service address is assigned to the node, so that its packets are delivered locally. iptables only
 * masquerades and filters. A Service without endpoints has no virtual server, so connections are refused.
 * Source: `pkg/proxy/ipvs/README.md`, ipvsadm(8).
 */
import type { NetworkConfig } from './nftables.ts'
import type { ServiceTarget, VirtualService } from './rules.ts'

export const ipvsDevice = 'kube-ipvs0'

/** Keyed by its ipvsadm address, such as `-t 10.96.0.1:443`. */
export interface VirtualServer {
  /** `-s rr`, plus `-p <seconds>` for session affinity. */
  readonly options: string
  /** `10.244.1.5:8080`, sorted. */
  readonly targets: readonly string[]
}

export interface IpvsTable {
  readonly addresses: ReadonlySet<string>
  readonly servers: ReadonlyMap<string, VirtualServer>
}

/** Node ports are served on `nodeAddresses`. */
export function ipvsTable(services: readonly VirtualService[], nodeAddresses: readonly string[]): IpvsTable {
  const addresses = new Set<string>()
  const servers = new Map<string, VirtualServer>()
  for (const service of services) {
    const serve = (address: string, port: number, targets: readonly ServiceTarget[]) => {
      if (targets.length > 0)
        servers.set(`${protocolFlag(service)} ${address}:${port}`, serverOf(service, targets))
    }
    for (const address of [service.clusterIp, ...service.externalIps]) addresses.add(address)
    serve(service.clusterIp, service.port, service.internal)
    for (const address of service.externalIps) serve(address, service.port, service.external)
    const { nodePort } = service
    if (nodePort !== undefined)
      for (const address of nodeAddresses) serve(address, nodePort, service.external)
  }
  return { addresses, servers }
}

/** Lines for `ip -batch -` and `ipvsadm --restore`. Without `previous`, existing state is cleared first. */
export function ipvsScripts(
  previous: IpvsTable | undefined,
  next: IpvsTable,
): { readonly ip: readonly string[]; readonly ipvsadm: readonly string[] } {
  const known = previous ?? { addresses: new Set<string>(), servers: new Map<string, VirtualServer>() }
  const start = previous === undefined ? [`link del ${ipvsDevice}`, `link add ${ipvsDevice} type dummy`] : []
  return {
    ip: [
      ...start,
      ...[...next.addresses]
        .filter((address) => !known.addresses.has(address))
        .map((address) => `addr add ${address}/32 dev ${ipvsDevice}`),
      ...[...known.addresses]
        .filter((address) => !next.addresses.has(address))
        .map((address) => `addr del ${address}/32 dev ${ipvsDevice}`),
    ],
    ipvsadm: [...(previous === undefined ? ['-C'] : []), ...serverChanges(known.servers, next.servers)],
  }
}

/** Parses `KernelRules.listIpvs`. Undefined if the device has no address, and may thus be missing. */
export function parseIpvs(text: string): IpvsTable | undefined {
  const addresses = new Set(Array.from(text.matchAll(/ inet (\S+)\/32 /g), ([, address = '']) => address))
  const servers = new Map<string, { options: string; targets: string[] }>()
  for (const [, key = '', options = ''] of text.matchAll(/^-A (\S+ \S+) (.*)/gm))
    servers.set(key, { options, targets: [] })
  for (const [, key = '', target = ''] of text.matchAll(/^-a (\S+ \S+) -r (\S+)/gm))
    servers.get(key)?.targets.push(target)
  return addresses.size === 0 ? undefined : { addresses, servers }
}

/** Input for `iptables-restore --noflush` that replaces this mode's two chains. */
export function ipvsFirewall(
  services: readonly VirtualService[],
  { clusterCidr }: NetworkConfig,
  nodeAddresses: readonly string[],
): string {
  const endpoints = new Set(services.flatMap(({ cluster }) => cluster.map(({ ip }) => ip)))
  // With the Cluster policy the endpoint may be on another node, and replies must return through this one.
  const external = services.flatMap(({ externalPolicy, externalIps, port, nodePort, protocol }) => {
    const servers = [
      ...externalIps.map((ip) => `${ip}/32 --vport ${port}`),
      ...(nodePort === undefined ? [] : nodeAddresses.map((ip) => `${ip}/32 --vport ${nodePort}`)),
    ]
    const target = externalPolicy === 'Local' ? 'RETURN' : 'MASQUERADE'
    return servers.map(
      (server) => `-A KUBE-IPVS-MASQ -m ipvs --vaddr ${server} --vproto ${protocol} -j ${target}`,
    )
  })
  const guards = services
    .filter(({ sourceRanges }) => sourceRanges.length > 0)
    .flatMap(({ guardedIps, sourceRanges, protocol, port }) =>
      guardedIps.flatMap((ip) => {
        const to = `-A KUBE-IPVS-GUARD -d ${ip}/32 -p ${protocol} -m ${protocol} --dport ${port}`
        return [...sourceRanges.map((range) => `${to} -s ${range} -j RETURN`), `${to} -j DROP`]
      }),
    )
  const lines = [
    '*filter',
    ':KUBE-IPVS-GUARD - [0:0]',
    ...guards,
    'COMMIT',
    '*nat',
    ':KUBE-IPVS-MASQ - [0:0]',
    // Hairpin traffic.
    ...[...endpoints].map((ip) => `-A KUBE-IPVS-MASQ -s ${ip}/32 -d ${ip}/32 -m ipvs --ipvs -j MASQUERADE`),
    ...external,
    ...(clusterCidr === '' ? [] : [`-A KUBE-IPVS-MASQ ! -s ${clusterCidr} -m ipvs --ipvs -j MASQUERADE`]),
    'COMMIT',
  ]
  return `${lines.join('\n')}\n`
}

/** The jumps from built-in chains. Each must exist exactly once. */
export const ipvsJumps = [
  { table: 'filter', rule: 'INPUT -j KUBE-IPVS-GUARD' },
  { table: 'nat', rule: 'POSTROUTING -j KUBE-IPVS-MASQ' },
] as const

function serverChanges(
  before: ReadonlyMap<string, VirtualServer>,
  after: ReadonlyMap<string, VirtualServer>,
): readonly string[] {
  const lines: string[] = []
  for (const key of before.keys()) if (!after.has(key)) lines.push(`-D ${key}`)
  for (const [key, { options, targets }] of after) {
    const known = before.get(key)
    if (known === undefined) lines.push(`-A ${key} ${options}`)
    else if (known.options !== options) lines.push(`-E ${key} ${options}`)
    const old = new Set(known?.targets)
    for (const target of targets) if (!old.delete(target)) lines.push(`-a ${key} -r ${target} -m -w 1`)
    for (const target of old) lines.push(`-d ${key} -r ${target}`)
  }
  return lines
}

function serverOf({ affinitySeconds }: VirtualService, targets: readonly ServiceTarget[]): VirtualServer {
  return {
    options: affinitySeconds === undefined ? '-s rr' : `-s rr -p ${affinitySeconds}`,
    targets: targets.map(({ ip, port }) => `${ip}:${port}`).toSorted(),
  }
}

function protocolFlag({ protocol }: VirtualService): string {
  return { tcp: '-t', udp: '-u', sctp: '--sctp-service' }[protocol]
}
