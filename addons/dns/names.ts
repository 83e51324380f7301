/**
 * The addresses, ports and endpoints of each Service, indexed by name and by address. An update replaces one
 * Service, so its cost does not depend on the number of Services.
 */

export interface PortName {
  /** '' for an unnamed port, which has no SRV record of its own. */
  readonly name: string
  /** `tcp`, `udp`, `sctp`. */
  readonly protocol: string
  readonly port: number
}

export interface EndpointNames {
  /** The endpoint's hostname, or its address with dashes. */
  readonly hostname: string
  readonly address: string
  readonly ports: readonly PortName[]
}

/** The DNS data of one Service. */
export interface ServiceNames {
  readonly namespace: string
  readonly name: string
  /** Cluster IPs; none for headless Services. */
  readonly addresses: readonly string[]
  /** The CNAME target. If set, there are no other records. */
  readonly externalName?: string | undefined
  readonly ports: readonly PortName[]
  /** Ready endpoints only. */
  readonly endpoints: readonly EndpointNames[]
}

/** Read access to the records. Names are in lower case. */
export interface DnsRecords {
  service(namespace: string, name: string): ServiceNames | undefined
  /** Whether the namespace contains a Service. */
  hasNamespace(namespace: string): boolean
  /** The names of a Service or endpoint address, relative to `svc.<domain>`: `web-0.web.default`. */
  namesOf(address: string): readonly string[]
  /** The internal addresses of each Node, by its name. */
  readonly nodes: ReadonlyMap<string, readonly string[]>
}

function serviceKey(namespace: string, name: string): string {
  return `${namespace}/${name}`.toLowerCase()
}

/** `10-244-1-5`, `fd00--5`: the label of an endpoint or pod without a hostname. */
export function dashed(address: string): string {
  return address.replace(/[.:]/g, '-')
}

export class NameTable implements DnsRecords {
  readonly nodes = new Map<string, readonly string[]>()
  readonly #services = new Map<string, ServiceNames>()
  readonly #sizeOf = new Map<string, number>()
  readonly #byAddress = new Map<string, Set<string>>()

  put(service: ServiceNames): void {
    this.remove(service.namespace, service.name)
    const namespace = service.namespace.toLowerCase()
    this.#services.set(serviceKey(namespace, service.name), service)
    this.#sizeOf.set(namespace, (this.#sizeOf.get(namespace) ?? 0) + 1)
    for (const [address, name] of reverseNames(service)) {
      const names = this.#byAddress.get(address) ?? new Set()
      this.#byAddress.set(address, names.add(name))
    }
  }

  remove(namespace: string, name: string): void {
    const key = serviceKey(namespace, name)
    const service = this.#services.get(key)
    if (service === undefined) return
    this.#services.delete(key)
    const size = (this.#sizeOf.get(namespace.toLowerCase()) ?? 1) - 1
    if (size === 0) this.#sizeOf.delete(namespace.toLowerCase())
    else this.#sizeOf.set(namespace.toLowerCase(), size)
    for (const [address, gone] of reverseNames(service)) {
      const names = this.#byAddress.get(address)
      names?.delete(gone)
      if (names?.size === 0) this.#byAddress.delete(address)
    }
  }

  service(namespace: string, name: string): ServiceNames | undefined {
    return this.#services.get(serviceKey(namespace, name))
  }

  hasNamespace(namespace: string): boolean {
    return this.#sizeOf.has(namespace)
  }

  /** A cluster IP has only its Service's name. */
  namesOf(address: string): readonly string[] {
    return [...(this.#byAddress.get(address) ?? [])]
  }

  all(): readonly ServiceNames[] {
    return [...this.#services.values()]
  }
}

function reverseNames(service: ServiceNames): readonly (readonly [string, string])[] {
  const own = `${service.name}.${service.namespace}`
  return [
    ...service.addresses.map((address) => [address, own] as const),
    ...service.endpoints.map(({ address, hostname }) => [address, `${hostname}.${own}`] as const),
  ]
}
