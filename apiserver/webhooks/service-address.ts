/**
 * Where a Service's pods answer: the apiserver lives outside of the pods' network rules and dials an endpoint
 * itself, never the Service's address.
 *
 * An endpoint is data that somebody wrote. One that names the apiserver's own machine, or what is next to it
 * on the wire, is refused: through it a Service could reach what no pod is.
 * Source: k8s.io/apiserver pkg/util/proxy/proxy.go (ResolveEndpoint).
 */
import { endpointSlices } from '../../api/discovery/endpoint-slice.ts'
import { services } from '../../api/core/service.ts'
import { serviceNameLabel } from '../../api/meta/labels.ts'
import { trusted } from '../../api/meta/json.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import type { EndpointSlice, Service } from '../../api/types.ts'
import type { Address } from '../../platform/network.ts'
import type { Random } from '../../platform/random.ts'
import { findObject, listObjectsOf, type Lookup } from '../admission/lookup.ts'
import { addressProblem } from '../subresources/proxyable-address.ts'

const serviceKind = anyKind(services)
const sliceKind = anyKind(endpointSlices)

/** A Service that nobody answers for. The message is upstream's. */
export class ServiceUnreachable extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'ServiceUnreachable'
  }
}

export interface ServicePort {
  readonly namespace: string
  readonly name: string
  readonly port: number
}

/** Ready endpoints of a port, in the order of the slices. Pure. */
export function readyAddresses(
  slices: readonly EndpointSlice[],
  name: string,
  portName: string,
): readonly Address[] {
  return slices
    .filter((slice) => slice.metadata?.labels?.[serviceNameLabel] === name)
    .flatMap((slice) => {
      const port = (slice.ports ?? []).find((candidate) => (candidate.name ?? '') === portName)?.port
      const ready = (slice.endpoints ?? []).filter(({ conditions }) => conditions?.ready !== false)
      if (port === undefined) return []
      return ready.flatMap(({ addresses }) => addresses.map((host) => ({ host, port })))
    })
}

/**
 * An address to dial, by a draw among those that are allowed.
 * @throws ServiceUnreachable where there is none; the message names one that is refused
 */
export function chooseAddress(
  addresses: readonly Address[],
  name: string,
  random: Pick<Random, 'int'>,
): Address {
  const allowed = addresses.filter(({ host }) => addressProblem(host) === undefined)
  const choice = allowed[allowed.length === 0 ? 0 : random.int(allowed.length)]
  if (choice !== undefined) return choice
  const [refused] = addresses
  throw new ServiceUnreachable(
    refused === undefined
      ? `no endpoints available for service ${JSON.stringify(name)}`
      : `address not allowed: ${refused.host} is an endpoint of service ${JSON.stringify(name)}`,
  )
}

export type ResolveService = (port: ServicePort) => Promise<Address>

/** Finds an endpoint of a Service's port, another one each time. @throws ServiceUnreachable */
export function serviceResolver(lookup: Lookup, random: Random): ResolveService {
  return async ({ namespace, name, port }) => {
    const found = await findObject(lookup, serviceKind, namespace, name)
    if (found === undefined) throw new ServiceUnreachable(`service ${JSON.stringify(name)} not found`)
    const { spec } = trusted<Service>(found)
    const wanted = (spec?.ports ?? []).find((candidate) => candidate.port === port)
    if (wanted === undefined) {
      throw new ServiceUnreachable(`no service port ${port} found for service ${JSON.stringify(name)}`)
    }
    const slices = await listObjectsOf(lookup, sliceKind, namespace)
    const addresses = readyAddresses(trusted<readonly EndpointSlice[]>(slices), name, wanted.name ?? '')
    return chooseAddress(addresses, name, random)
  }
}
