/**
 * Resolves the backend of a `proxy` subresource: a node's kubelet (over TLS), a pod's IP, or one of a
 * Service's ready pods. Targets have the form `name`, `name:port` or `scheme:name:port`. Pod certificates are
 * not verified. See `proxyable-address.ts` for forbidden addresses.
 * Source: k8s.io/kubernetes pkg/registry/core/{pod,service}/…/ResourceLocation.
 */
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { badRequest, serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { EndpointSlice } from '../../lib/api/persisted.ts'
import { formatAddress, type HttpClient } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { isSimulatedAddress } from '../simulated-pods.ts'
import { collectionPrefix, storageKeyOf } from '../storage/keys.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { findSubject, kubeletAddress } from './kubelet-connection.ts'
import { addressProblem, requireProxyable } from './proxyable-address.ts'

const httpPort = 80
const portMax = 65_535

export interface ProxyTarget {
  readonly client: HttpClient
  readonly base: string
}

/** @throws ApiError 400, 404, 503 */
export async function proxyTargetOf(parts: Parts, request: ResourceExchange): Promise<ProxyTarget> {
  const target = parseTargetName(request.info.name)
  switch (request.kind.resource) {
    case 'nodes':
      return await nodeTarget(parts, target)
    case 'pods':
      return { client: parts.proxyClient, base: await podUrl(parts, request, target) }
    default:
      return { client: parts.proxyClient, base: await serviceUrl(parts, request, target) }
  }
}

interface TargetName {
  readonly scheme: 'http' | 'https'
  readonly name: string
  /** A number, a Service port's name, or '' for the first. */
  readonly port: string
}

/** Parses `name`, `name:port` or `scheme:name:port`. @throws ApiError 400 */
export function parseTargetName(text: string): TargetName {
  const fields = text.split(':')
  const hasScheme = fields.length === 3
  const scheme = hasScheme ? (fields[0] ?? '') : ''
  const [name = '', port = ''] = fields.slice(hasScheme ? 1 : 0)
  if (fields.length > 3 || name === '' || !['', 'http', 'https'].includes(scheme))
    throw badRequest(
      `invalid proxy target ${JSON.stringify(text)}: use name, name:port or scheme:name:port, where scheme is http or https`,
    )
  return { scheme: scheme === 'https' ? 'https' : 'http', name, port }
}

async function nodeTarget(parts: Parts, { scheme, name, port }: TargetName): Promise<ProxyTarget> {
  const kubelet = await kubeletAddress(parts, name)
  // Loopback is allowed here, for single-machine clusters. The connection uses the kubelet client
  // certificate, which grants access only to kubelets.
  if (port === '' || portNumber(port) === kubelet.port)
    return { client: parts.kubelets, base: `https://${formatAddress(kubelet)}` }
  requireProxyable(kubelet.host)
  return {
    client: parts.proxyClient,
    base: `${scheme}://${formatAddress({ ...kubelet, port: portNumber(port) })}`,
  }
}

async function podUrl(parts: Parts, request: ResourceExchange, target: TargetName): Promise<string> {
  const pod = asKind('Pod', await findNamed(parts, request, target.name))
  const host = pod.status?.podIP ?? ''
  if (host === '') throw badRequest(`pod ${target.name} does not have a IP assigned yet`)
  if (await isSimulatedAddress(parts, { host, nodeName: pod.spec?.nodeName })) refuseSimulated(target.name)
  requireProxyable(host)
  const first = pod.spec?.containers.flatMap((container) => container.ports ?? [])[0]?.containerPort
  const port = target.port === '' ? (first ?? httpPort) : portNumber(target.port)
  return `${target.scheme}://${formatAddress({ host, port })}`
}

function refuseSimulated(pod: string): never {
  throw serviceUnavailable(`cannot proxy to pod ${JSON.stringify(pod)}: it is simulated and runs no process`)
}

function portNumber(text: string): number {
  const port = Number(text)
  if (/^\d{1,5}$/.test(text) && port >= 1 && port <= portMax) return port
  throw badRequest(`invalid port ${JSON.stringify(text)}: must be a number from 1 to ${portMax}`)
}

async function findNamed(parts: Parts, request: ResourceExchange, name: string): Promise<KubeObject> {
  return await findSubject(parts, { ...request, info: { ...request.info, name } })
}

async function serviceUrl(parts: Parts, request: ResourceExchange, target: TargetName): Promise<string> {
  const { namespace } = request.info
  const service = asKind('Service', await findNamed(parts, request, target.name))
  const wanted = (service.spec?.ports ?? []).find(
    (port) => target.port === '' || [port.name, String(port.port)].includes(target.port),
  )
  if (wanted === undefined)
    throw serviceUnavailable(
      `no service port ${JSON.stringify(target.port)} found for service ${JSON.stringify(target.name)}`,
    )
  const { objects } = await parts.storage.list({ prefix: collectionPrefix(endpointSlices, namespace) })
  const choices = objects
    .map((stored) => asKind('EndpointSlice', stored.object()))
    .filter((slice) => slice.metadata.labels?.['kubernetes.io/service-name'] === target.name)
    .flatMap((slice) => backendsOf(slice, wanted.name ?? ''))
  const start = choices.length === 0 ? 0 : parts.registry.random.int(choices.length)
  let simulatedPod: string | undefined
  for (const choice of [...choices.slice(start), ...choices.slice(0, start)]) {
    if (await isSimulatedAddress(parts, choice)) simulatedPod = choice.pod
    else if (await isPodAddress(parts, namespace, choice))
      return `${target.scheme}://${formatAddress(choice)}`
  }
  if (simulatedPod) refuseSimulated(simulatedPod)
  throw serviceUnavailable(`no endpoints available for service ${JSON.stringify(target.name)}`)
}

interface Backend {
  readonly host: string
  readonly port: number
  /** '' if the endpoint does not reference a pod. */
  readonly pod: string
  readonly nodeName: string | undefined
}

function backendsOf(slice: EndpointSlice, portName: string): readonly Backend[] {
  const port = (slice.ports ?? []).find((candidate) => (candidate.name ?? '') === portName)?.port
  if (port === undefined) return []
  return (slice.endpoints ?? [])
    .filter((endpoint) => endpoint.conditions?.ready !== false)
    .flatMap(({ addresses, targetRef, nodeName }) => {
      const pod = targetRef?.kind === 'Pod' ? (targetRef.name ?? '') : ''
      return addresses.map((host) => ({ host, port, pod, nodeName }))
    })
}

/** Endpoints are user input, so the address must belong to a pod in the same namespace. */
async function isPodAddress(parts: Parts, namespace: string, { host, pod }: Backend): Promise<boolean> {
  if (pod === '' || addressProblem(host) !== undefined) return false
  const found = await parts.storage.get(storageKeyOf(pods, namespace, pod))
  if (!found) return false
  const { status } = asKind('Pod', found.object())
  return status.podIP === host || (status.podIPs ?? []).some(({ ip }) => ip === host)
}
