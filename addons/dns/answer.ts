/**
 * Answers queries for the cluster domain and for reverse names of cluster addresses. Pure.
 *
 *     <domain>                                   SOA, NS
 *     dns-version.<domain>                       TXT
 *     <service>.<namespace>.svc.<domain>         A, AAAA, SRV (all ports), or a CNAME
 *     <endpoint>.<service>.<namespace>.svc.…     A, AAAA
 *     _<port>._<protocol>.<service>.….svc.…      SRV
 *     <a>-<b>-<c>-<d>.<namespace>.pod.<domain>   A
 *     <d>.<c>.<b>.<a>.in-addr.arpa               PTR, for a Service or endpoint address
 *     <service>.<namespace>                      the same as the full name, if the Service exists
 *
 * An empty non-terminal gets NODATA rather than NXDOMAIN, because resolvers treat the two differently.
 * Source: kubernetes/dns docs/specification.md, RFC 2308.
 */
import type { Answer, Question } from 'dns-packet'
import { formatIpAddress, parseIpAddress } from '../../lib/api/meta/ip-address.ts'
import type { EndpointNames, DnsRecords, PortName, ServiceNames } from './names.ts'
import { addressOfReverseName } from './reverse.ts'

export interface Zone {
  /** `cluster.local`, in lower case. */
  readonly domain: string
  readonly serverAddress: string
}

export interface DnsReply {
  readonly code: 'NOERROR' | 'NXDOMAIN'
  readonly answers: readonly Answer[]
  readonly additionals: readonly Answer[]
  /** The target of a CNAME, whose records must be appended to the answer. */
  readonly follow?: string | undefined
}

/** The TTL of the cluster's records. It is short, because endpoints change often. */
export const ttlSeconds = 5
const schemaVersion = '1.1.0'
const schemaTtlSeconds = 28_800

const empty: DnsReply = { code: 'NOERROR', answers: [], additionals: [] }
const unknown: DnsReply = { ...empty, code: 'NXDOMAIN' }

/** Undefined if the cluster is not authoritative for the name. */
export function answerQuestion(zone: Zone, names: DnsRecords, question: Question): DnsReply | undefined {
  const name = question.name.toLowerCase().replace(/\.$/, '')
  if (name === zone.domain) return apex(zone, question)
  if (name.endsWith(`.${zone.domain}`)) {
    const labels = name.slice(0, -zone.domain.length - 1).split('.')
    return inZone({ zone, names, question, labels })
  }
  const short = shortService(names, name)
  if (short) return ofService({ zone, names, question, labels: ['', '', 'svc'] }, short)
  const address = addressOfReverseName(name)
  const known = address === undefined ? [] : names.namesOf(address)
  if (known.length === 0) return undefined
  if (question.type !== 'PTR') return empty
  return found(
    known.map((own) => ({
      type: 'PTR',
      name: question.name,
      ttl: ttlSeconds,
      data: `${own}.svc.${zone.domain}`,
    })),
  )
}

/** The SOA record, which sets the TTL of negative answers. */
export function authorityOf({ domain }: Zone): Answer {
  return {
    type: 'SOA',
    name: domain,
    ttl: ttlSeconds,
    data: {
      mname: `ns.dns.${domain}`,
      rname: `hostmaster.${domain}`,
      serial: 1,
      refresh: 7200,
      retry: 1800,
      expire: 86_400,
      minimum: ttlSeconds,
    },
  }
}

/**
 * Resolves `kubernetes.default` without the domain. Most resolvers apply the search list first, but the
 * widely used busybox nslookup does not for a name that contains a dot.
 */
function shortService(names: DnsRecords, name: string): ServiceNames | undefined {
  const [service = '', namespace, kind = 'svc', ...rest] = name.split('.')
  return namespace === undefined || kind !== 'svc' || rest.length > 0
    ? undefined
    : names.service(namespace, service)
}

interface ZoneQuery {
  readonly zone: Zone
  readonly names: DnsRecords
  readonly question: Question
  /** The labels before the domain, from left to right. */
  readonly labels: readonly string[]
}

function apex(zone: Zone, { type }: Question): DnsReply {
  if (type === 'SOA') return found([authorityOf(zone)])
  if (type !== 'NS') return empty
  const server = `ns.dns.${zone.domain}`
  return {
    ...found([{ type: 'NS', name: zone.domain, ttl: ttlSeconds, data: server }]),
    additionals: addressRecords(server, [zone.serverAddress]),
  }
}

function inZone(zoneQuery: ZoneQuery): DnsReply {
  const { zone, names, question, labels } = zoneQuery
  const kind = labels.at(-1)
  const namespace = labels.at(-2)
  if (kind === 'svc') {
    if (namespace === undefined) return empty
    if (labels.length === 2) return names.hasNamespace(namespace) ? empty : unknown
    const service = names.service(namespace, labels.at(-3) ?? '')
    return service === undefined ? unknown : ofService(zoneQuery, service)
  }
  if (kind === 'pod') return labels.length <= 2 ? empty : ofPod(zoneQuery)
  if (labels.length === 1 && kind === 'dns-version') {
    if (question.type !== 'TXT') return empty
    return found([{ type: 'TXT', name: question.name, ttl: schemaTtlSeconds, data: schemaVersion }])
  }
  if (kind !== 'dns' || (namespace !== undefined && namespace !== 'ns') || labels.length > 2) return unknown
  return namespace === undefined ? empty : withAddresses(question, [zone.serverAddress])
}

function ofService(zoneQuery: ZoneQuery, service: ServiceNames): DnsReply {
  const { zone, question, labels } = zoneQuery
  const own = labels.slice(0, -3)
  if (service.externalName !== undefined) {
    if (own.length > 0) return unknown
    const target = service.externalName.replace(/\.$/, '')
    const alias = { type: 'CNAME', name: question.name, ttl: ttlSeconds, data: target } as const
    return { ...found([alias]), follow: question.type === 'CNAME' ? undefined : target }
  }
  const isHeadless = service.addresses.length === 0
  if (isHeadless && service.endpoints.length === 0) return unknown
  const [first = '', second = ''] = own
  if (own.length === 0) {
    if (question.type === 'SRV') return ofPorts(zone, question, service, () => true)
    return withAddresses(
      question,
      isHeadless ? service.endpoints.map(({ address }) => address) : service.addresses,
    )
  }
  if (own.length === 1 && !first.startsWith('_')) {
    const endpoints = service.endpoints.filter(({ hostname }) => hostname.toLowerCase() === first)
    if (endpoints.length === 0) return unknown
    return withAddresses(
      question,
      endpoints.map(({ address }) => address),
    )
  }
  const ports = isHeadless ? service.endpoints.flatMap((endpoint) => endpoint.ports) : service.ports
  const isOfProtocol = ({ protocol, name }: PortName) => name !== '' && `_${protocol}` === own.at(-1)
  if (own.length === 1) return ports.some(isOfProtocol) ? empty : unknown
  const isQueried = (port: PortName) => isOfProtocol(port) && `_${port.name}` === first
  if (own.length > 2 || second === '' || !ports.some(isQueried)) return unknown
  return question.type === 'SRV' ? ofPorts(zone, question, service, isQueried) : empty
}

function ofPorts(
  zone: Zone,
  question: Question,
  service: ServiceNames,
  isQueried: (port: PortName) => boolean,
): DnsReply {
  const own = `${service.name}.${service.namespace}.svc.${zone.domain}`
  const record = (target: string, { port }: PortName): Answer => ({
    type: 'SRV',
    name: question.name,
    ttl: ttlSeconds,
    data: { priority: 0, weight: 100, port, target },
  })
  if (service.addresses.length > 0) {
    return {
      ...found(service.ports.filter(isQueried).map((port) => record(own, port))),
      additionals: addressRecords(own, service.addresses),
    }
  }
  const nameOf = ({ hostname }: EndpointNames) => `${hostname}.${own}`
  return {
    ...found(
      service.endpoints.flatMap((endpoint) =>
        endpoint.ports.filter(isQueried).map((port) => record(nameOf(endpoint), port)),
      ),
    ),
    additionals: service.endpoints.flatMap((endpoint) =>
      addressRecords(nameOf(endpoint), [endpoint.address]),
    ),
  }
}

/**
 * The address is taken from the name without checking that the pod exists, like CoreDNS's `pods insecure`.
 */
function ofPod({ question, labels }: ZoneQuery): DnsReply {
  const [text = ''] = labels
  const address = parseIpAddress(text.replaceAll('-', '.')) ?? parseIpAddress(text.replaceAll('-', ':'))
  return labels.length === 3 && address ? withAddresses(question, [formatIpAddress(address)]) : unknown
}

/** Keeps the addresses of the queried family. An empty result is NODATA. */
export function withAddresses({ name, type }: Question, addresses: readonly string[]): DnsReply {
  return found(addressRecords(name, addresses).filter((record) => record.type === type))
}

function addressRecords(name: string, addresses: readonly string[]): readonly Answer[] {
  return [...new Set(addresses)].map((data) => ({
    type: data.includes(':') ? 'AAAA' : 'A',
    name,
    ttl: ttlSeconds,
    data,
  }))
}

function found(answers: readonly Answer[]): DnsReply {
  return { ...empty, answers }
}
