/** Resolves the kubelet address and container for a request to a pod or node. */
import { nodes } from '../../lib/api/core/node.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { badRequest, internalError, notFound, serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Address, formatAddress, NetworkError } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { storageKeyOf } from '../storage/keys.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'

const kubeletPortDefault = 10_250
/** The default address preference. Hostnames come last because they need DNS. */
const dialable = ['InternalIP', 'ExternalIP', 'Hostname', 'InternalDNS', 'ExternalDNS'] as const

/** Reads the request's target object from the store. @throws ApiError 404 */
export async function findSubject(
  parts: Pick<Parts, 'storage'>,
  request: ResourceExchange,
): Promise<Persisted<KubeObject>> {
  const { kind, info } = request
  const stored = await parts.storage.get(storageKeyOf(kind, info.namespace, info.name))
  if (!stored) throw notFound(kind, info.name)
  return stored.object()
}

/** Returns the requested container, or else the pod's only or default container. @throws ApiError 400 */
export function requestedContainerOf(pod: Persisted<KubeObject>, requested: string | null): string {
  const { spec, metadata } = asKind('Pod', pod)
  const all = [...spec.containers, ...(spec.initContainers ?? []), ...(spec.ephemeralContainers ?? [])].map(
    (container) => container.name,
  )
  const podName = metadata.name
  if (requested) {
    if (all.includes(requested)) return requested
    throw badRequest(`container ${requested} is not valid for pod ${podName}`)
  }
  const [only, ...more] = spec.containers.map((container) => container.name)
  if (only !== undefined && more.length === 0) return only
  throw badRequest(
    `a container name must be specified for pod ${podName}, choose one of: [${spec.containers.map((container) => container.name).join(' ')}]`,
  )
}

/** Returns the base URL of a pod's kubelet. @throws ApiError 400, 500 */
export async function kubeletUrl(
  parts: Pick<Parts, 'storage' | 'config'>,
  pod: Persisted<KubeObject>,
): Promise<string> {
  const name = fieldOf(pod['spec'], 'nodeName')
  if (typeof name !== 'string' || name === '')
    throw badRequest(`pod ${pod.metadata.name} does not have a host assigned`)
  return await nodeUrl(parts, name)
}

/** Returns the base URL of a node's kubelet. @throws ApiError 404, 500 */
export async function nodeUrl(parts: Pick<Parts, 'storage' | 'config'>, name: string): Promise<string> {
  return `https://${formatAddress(await kubeletAddress(parts, name))}`
}

/** @throws ApiError 404, 500 */
export async function kubeletAddress(
  parts: Pick<Parts, 'storage' | 'config'>,
  name: string,
): Promise<Address> {
  const stored = await parts.storage.get(storageKeyOf(nodes, '', name))
  if (!stored) throw notFound(nodes, name)
  const { status } = asKind('Node', stored.object())
  const addresses = status.addresses ?? []
  const address = (parts.config.kubeletAddressTypes ?? dialable)
    .map((type) => addresses.find((candidate) => candidate.type === type)?.address)
    .find((candidate) => candidate !== undefined)
  if (address === undefined) throw internalError(`node ${name} has reported no address yet`)
  const port = status.daemonEndpoints?.kubeletEndpoint?.Port || kubeletPortDefault
  return { host: address, port }
}

/** Converts a connection failure to an API error. */
export function kubeletError(error: unknown, url: string): unknown {
  if (!(error instanceof NetworkError)) return error
  return serviceUnavailable(`cannot reach the kubelet at ${url}: ${messageOf(error)}`)
}
