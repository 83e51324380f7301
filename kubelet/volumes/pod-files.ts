/**
 * The files that every container gets: /etc/hosts, /etc/resolv.conf, its hostname. Pure.
 * Source: kubelet `kubelet_pods.go` (ensureHostsFile, GeneratePodHostNameAndDomain), `network/dns`.
 */
import { isLoopbackAddress } from '../../lib/platform/host/resolver-file.ts'
import type { KubeletPod } from '../pods/pod.ts'

/** At most 63 characters, not ending in `-` or `.`. */
export function hostnameOf(pod: KubeletPod, nodeName: string): string {
  if (pod.spec.hostNetwork === true) return nodeName
  if (pod.spec.hostnameOverride) return pod.spec.hostnameOverride
  const wanted = pod.spec.hostname || pod.metadata.name || 'pod'
  return wanted.slice(0, 63).replace(/[-.]+$/, '')
}

const hostnameLengthMax = 64

/**
 * The UTS hostname: the short name, or the FQDN with `setHostnameAsFQDN`.
 * @throws Error if it is too long
 */
export function utsHostnameOf(pod: KubeletPod, hostname: string, clusterDomain: string): string {
  const domain = domainOf(pod, clusterDomain)
  if (pod.spec.setHostnameAsFQDN !== true || pod.spec.hostNetwork || domain === '') return hostname
  const full = `${hostname}.${domain}`
  if (full.length <= hostnameLengthMax) return full
  throw new Error(
    `setHostnameAsFQDN: ${full} has ${full.length} characters, but a hostname may have at most ${hostnameLengthMax}`,
  )
}

/** Pods with a subdomain have a name in the cluster's DNS. */
function domainOf(pod: KubeletPod, clusterDomain: string): string {
  const subdomain = pod.spec.subdomain
  return subdomain && !pod.spec.hostnameOverride
    ? `${subdomain}.${pod.metadata.namespace}.svc.${clusterDomain}`
    : ''
}

/** Generates /etc/hosts, including hostAliases. A `hostNetwork` pod starts from the node's file. */
export function hostsFile(options: {
  readonly pod: KubeletPod
  readonly podIP: string
  readonly hostname: string
  readonly clusterDomain: string
  /** The node's /etc/hosts. */
  readonly nodeText: string
}): string {
  const { pod, podIP, hostname, nodeText } = options
  const aliases = (pod.spec.hostAliases ?? []).map(
    (alias) => `${alias.ip}\t${(alias.hostnames ?? []).join('\t')}`,
  )
  const lines =
    pod.spec.hostNetwork === true
      ? [
          '# Kubernetes-managed hosts file (host network).',
          nodeText.trimEnd(),
          // The pod's hostname is the node's name, which must resolve.
          ...(nodeText.split(/\s+/).includes(hostname) ? [] : [`${podIP}\t${hostname}`]),
        ]
      : ownLines(options)
  if (aliases.length > 0) lines.push('', '# Entries added by HostAliases.', ...aliases)
  return `${lines.join('\n')}\n`
}

function ownLines(options: Parameters<typeof hostsFile>[0]): string[] {
  const { pod, podIP, hostname, clusterDomain } = options
  const domain = domainOf(pod, clusterDomain)
  const full = domain === '' ? '' : `${hostname}.${domain}\t`
  return [
    '# Kubernetes-managed hosts file.',
    '127.0.0.1\tlocalhost',
    '::1\tlocalhost ip6-localhost ip6-loopback',
    'fe00::0\tip6-localnet',
    'fe00::0\tip6-mcastprefix',
    'fe00::1\tip6-allnodes',
    'fe00::2\tip6-allrouters',
    ...(podIP === '' ? [] : [`${podIP}\t${full}${hostname}`]),
  ]
}

export interface ResolvConfOptions {
  readonly pod: KubeletPod
  readonly clusterDns: readonly string[]
  readonly clusterDomain: string
  /** The node's resolv.conf. */
  readonly nodeText: string
  /** Called if a list is too long. */
  readonly warn?: (message: string) => void
}

/**
 * Generates resolv.conf from dnsPolicy and dnsConfig. Without cluster DNS, the node's resolvers are used. A
 * pod cannot reach a resolver on the host's loopback, such as 127.0.0.53; if there is no other, cluster DNS
 * is used.
 */
export function resolvConf(options: ResolvConfOptions): string {
  const { pod, clusterDns, clusterDomain } = options
  const policy = pod.spec.dnsPolicy
  const isCluster =
    clusterDns.length > 0 &&
    (policy === 'ClusterFirstWithHostNet' || (policy === 'ClusterFirst' && pod.spec.hostNetwork !== true))
  const found = parse(options.nodeText)
  const reachable = found.servers.filter((server) => !isLoopbackAddress(server))
  const node = { ...found, servers: reachable.length > 0 ? reachable : clusterDns }
  const namespace = pod.metadata.namespace
  const base =
    policy === 'None'
      ? { servers: [], searches: [], settings: [] }
      : isCluster
        ? {
            servers: clusterDns,
            searches: [
              `${namespace}.svc.${clusterDomain}`,
              `svc.${clusterDomain}`,
              clusterDomain,
              ...node.searches,
            ],
            settings: ['ndots:5'],
          }
        : node
  const own = pod.spec.dnsConfig
  const limited = (what: string, lengthMax: number, items: readonly string[]): readonly string[] => {
    const all = isCluster || own ? [...new Set(items)] : items
    const kept = all.slice(0, lengthMax)
    if (all.length > lengthMax)
      options.warn?.(`${what} limits were exceeded, the applied line is: ${kept.join(' ')}`)
    return kept
  }
  const servers = limited('Nameserver', 3, [...base.servers, ...(own?.nameservers ?? [])])
  const searches = limited('Search Line', 32, [...base.searches, ...(own?.searches ?? [])])
  const named = new Map(base.settings.map((setting) => [setting.split(':')[0] ?? '', setting]))
  for (const option of own?.options ?? []) {
    named.set(option.name ?? '', option.value ? `${option.name}:${option.value}` : (option.name ?? ''))
  }
  const settings = [...named.values()]
  return [
    ...(searches.length > 0 ? [`search ${searches.join(' ')}`] : []),
    ...servers.map((server) => `nameserver ${server}`),
    ...(settings.length > 0 ? [`options ${settings.join(' ')}`] : []),
    '',
  ].join('\n')
}

function parse(text: string): {
  servers: readonly string[]
  searches: readonly string[]
  settings: readonly string[]
} {
  const lines = text.split('\n').map((line) => line.trim().split(/\s+/))
  const rest = (word: string) => lines.filter(([first]) => first === word).map(([, ...values]) => values)
  // systemd-resolved writes `search .`, with which older musl resolves nothing.
  const searches = (rest('search').at(-1) ?? []).map((domain) => domain.replace(/\.$/, '')).filter(Boolean)
  return {
    servers: rest('nameserver').flatMap((values) => values.slice(0, 1)),
    searches,
    settings: rest('options').flat(),
  }
}
