/**
 * Resolves the Service of a webhook or APIService to an endpoint. The apiserver runs outside the pod network,
 * so it cannot use the cluster IP.
 *
 * Endpoints are user input, so loopback and link-local addresses are rejected. Simulated pods are rejected
 * too, but an annotation can redirect their Service to a port on the apiserver's machine.
 * Source: k8s.io/apiserver pkg/util/proxy/proxy.go (ResolveEndpoint).
 */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { services } from '../../lib/api/core/service.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import type { EndpointSlice } from '../../lib/api/types.ts'
import type { Address } from '../../lib/platform/network.ts'
import type { Random } from '../../lib/platform/random.ts'
import { lookUpObject, listObjectsOf, type Lookup } from '../admission/lookup.ts'
import { isSimulatedAddress, simulatedNodes } from '../simulated-pods.ts'
import { addressProblem } from '../subresources/proxyable-address.ts'

export const localPortAnnotation = 'simulation.skedia.dev/local-port'

/** The Service has no usable endpoint. */
export class ServiceUnreachable extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'ServiceUnreachable'
  }
}

export interface WebhookServicePort {
  readonly namespace: string
  readonly name: string
  readonly port: number
}

/** Returns the ready endpoints of a port, in slice order. */
export function readyAddresses(
  slices: readonly EndpointSlice[],
  name: string,
  portName: string,
): readonly (Address & { readonly nodeName?: string })[] {
  return slices
    .filter((slice) => slice.metadata?.labels?.[serviceNameLabel] === name)
    .flatMap((slice) => {
      const port = (slice.ports ?? []).find((candidate) => (candidate.name ?? '') === portName)?.port
      const ready = (slice.endpoints ?? []).filter(({ conditions }) => conditions?.ready !== false)
      if (port === undefined) return []
      return ready.flatMap(({ addresses, nodeName }) =>
        addresses.map((host) => ({ host, port, ...(nodeName ? { nodeName } : {}) })),
      )
    })
}

/** Picks a random allowed address. @throws ServiceUnreachable if there is none */
export function chooseServiceAddress(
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

/** Resolves a Service's port to an endpoint, preferring one that is not among `tried`. */
export type ResolveService = (port: WebhookServicePort, tried?: readonly Address[]) => Promise<Address>

/** The resolver picks a random endpoint on each call. @throws ServiceUnreachable */
export function serviceResolver(lookup: Lookup, random: Random): ResolveService {
  return async ({ namespace, name, port }, tried = []) => {
    const found = await lookUpObject(lookup, services, namespace, name)
    if (found === undefined) throw new ServiceUnreachable(`service ${JSON.stringify(name)} not found`)
    const { metadata, spec } = found
    const wanted = (spec.ports ?? []).find((candidate) => candidate.port === port)
    if (wanted === undefined) {
      throw new ServiceUnreachable(`no service port ${port} found for service ${JSON.stringify(name)}`)
    }
    const slices = await listObjectsOf(lookup, endpointSlices, namespace)
    const addresses = readyAddresses(slices, name, wanted.name ?? '')
    const real: Address[] = []
    for (const address of addresses) if (!(await isSimulatedAddress(lookup, address))) real.push(address)
    const untried = real.filter(
      ({ host }) => !addressProblem(host) && tried.every((each) => each.host !== host),
    )
    if (real.length > 0) return chooseServiceAddress(untried.length > 0 ? untried : real, name, random)
    const localPort = metadata.annotations?.[localPortAnnotation]
    if (localPort !== undefined && (await simulatedNodes(lookup)).length > 0)
      return localAddress(localPort, port)
    if (addresses.length === 0) return chooseServiceAddress([], name, random)
    throw new ServiceUnreachable(
      `service ${JSON.stringify(name)} is backed by simulated pods, which run no process. ` +
        'Run the server on this machine and redirect the service to it: ' +
        `kubectl annotate service ${name} -n ${namespace} ${localPortAnnotation}=PORT`,
    )
  }
}

/** The annotation is one port, or a list of `SERVICE_PORT:PORT`. */
function localAddress(text: string, servicePort: number): Address {
  const own = new RegExp(`(?:^|,)${servicePort}:(\\d+)(?:,|$)`).exec(text)?.[1] ?? text
  const port = Number(own)
  if (/^\d+$/.test(own) && port >= 1 && port <= 65_535) return { host: '127.0.0.1', port }
  throw new ServiceUnreachable(
    `invalid annotation ${localPortAnnotation}: expected 1 to 65535, found ${JSON.stringify(text)}`,
  )
}
