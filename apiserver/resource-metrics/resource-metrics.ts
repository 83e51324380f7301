/**
 * A built-in metrics.k8s.io API for `kubectl top` and autoscalers. Each request queries the relevant
 * kubelets, without caching. As in metrics-server, unreachable kubelets are omitted. An APIService for the
 * group overrides this implementation.
 */
import { nodes as nodeKind } from '../../lib/api/core/node.ts'
import { pods as podKind } from '../../lib/api/core/pod.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { matchesLabels, parseLabelSelector } from '../../lib/api/meta/selector.ts'
import { methodNotSupported, notFound } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { withDeadline } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { collectionPrefix, type StoredKind } from '../storage/keys.ts'
import { nodeUrl } from '../subresources/kubelet-connection.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { jsonResponse } from '../../lib/platform/connections/http-responses.ts'

const scrapeTimeoutMs = 5_000
/** The kubelet's sampling interval. */
const window = '10s'
const summaryBytesMax = 16 * 1024 * 1024

/** The part of a kubelet's `/stats/summary` that is read here. */
interface Summary {
  readonly node: Used
  readonly pods: readonly {
    readonly podRef: { readonly name: string; readonly namespace: string }
    readonly containers: readonly (Used & { readonly name: string })[]
  }[]
}

interface Used {
  readonly cpu?: { readonly time: string; readonly usageNanoCores?: number }
  readonly memory?: { readonly workingSetBytes?: number }
}

/** Serves get and list. @throws ApiError 404, 405 */
export async function serveResourceMetrics(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info } = request
  if (info.verb !== 'get' && info.verb !== 'list') throw methodNotSupported(kind, info.verb)
  const items = await (kind.namespaced ? podMetrics(parts, request) : nodeMetrics(parts, request))
  const apiVersion = `${kind.group}/${kind.version}`
  if (info.name === '')
    return jsonResponse(200, { kind: `${kind.kind}List`, apiVersion, metadata: {}, items })
  const [found] = items
  if (found === undefined) throw notFound(kind, info.name)
  return jsonResponse(200, found)
}

/** Returns the nodes or pods that match the request's name and selector. */
async function subjects<T>(
  parts: Parts,
  request: ResourceExchange,
  kind: StoredKind<T>,
): Promise<readonly (Persisted<T> & KubeObject)[]> {
  const { name, namespace, query } = request.info
  const selector = parseLabelSelector(query.get('labelSelector') ?? '')
  const { objects } = await parts.storage.present(collectionPrefix(kind, namespace))
  return objects
    .map((stored) => stored.objectOf(kind))
    .filter(({ metadata }) => name === '' || metadata.name === name)
    .filter(({ metadata }) => matchesLabels(selector, metadata.labels))
}

async function nodeMetrics(parts: Parts, request: ResourceExchange): Promise<readonly object[]> {
  const found = await subjects(parts, request, nodeKind)
  const summaries = await fetchSummaries(
    parts,
    request,
    found.map(({ metadata }) => metadata.name),
  )
  return found
    .map((node) => {
      const used = summaries.get(node.metadata.name)?.node
      const usage = usageOf(used)
      return usage ? head(request, node, used, { usage }) : undefined
    })
    .filter(isDefined)
}

async function podMetrics(parts: Parts, request: ResourceExchange): Promise<readonly object[]> {
  const found = await subjects(parts, request, podKind)
  const placed = found
    .map((pod) => {
      const nodeName = pod.spec.nodeName
      return nodeName === undefined ? undefined : { pod, nodeName }
    })
    .filter(isDefined)
  const summaries = await fetchSummaries(parts, request, [...new Set(placed.map(({ nodeName }) => nodeName))])
  return placed
    .map(({ pod, nodeName }) => {
      const { name, namespace } = pod.metadata
      const own = summaries
        .get(nodeName)
        ?.pods.find(({ podRef }) => podRef.name === name && podRef.namespace === namespace)
      const containers = (own?.containers ?? [])
        .map((container) => {
          const usage = usageOf(container)
          return usage ? { name: container.name, usage } : undefined
        })
        .filter(isDefined)
      // Omit the pod until every container has a CPU rate, or its usage would be underreported.
      if (containers.length === 0 || containers.length < (own?.containers.length ?? 0)) return undefined
      return head(request, pod, own?.containers[0], { containers })
    })
    .filter(isDefined)
}

function head(
  { kind }: ResourceExchange,
  { metadata }: KubeObject,
  used: Used | undefined,
  rest: object,
): object {
  const { name, namespace, labels } = metadata
  const timestamp = used?.cpu?.time
  return {
    kind: kind.kind,
    apiVersion: `${kind.group}/${kind.version}`,
    metadata: { name, namespace, labels, creationTimestamp: timestamp },
    timestamp,
    window,
    ...rest,
  }
}

function usageOf(used: Used | undefined): Readonly<Record<'cpu' | 'memory', string>> | undefined {
  const nanoCores = used?.cpu?.usageNanoCores
  const bytes = used?.memory?.workingSetBytes
  if (nanoCores === undefined || bytes === undefined) return undefined
  return { cpu: `${nanoCores}n`, memory: `${Math.round(bytes / 1024)}Ki` }
}

/** Fetches the summaries, keyed by node. Unreachable nodes are omitted. */
async function fetchSummaries(
  parts: Parts,
  { signal: parent }: ResourceExchange,
  names: readonly string[],
): Promise<ReadonlyMap<string, Summary>> {
  const { clock, log } = parts.platform
  const responses = await Promise.all(
    names.map(async (name) => {
      const deadline = {
        clock,
        timeoutMs: scrapeTimeoutMs,
        attempted: `reading the metrics of node ${name}`,
        parent,
      }
      try {
        return await withDeadline(deadline, async (signal) => {
          const url = `${await nodeUrl(parts, name)}/stats/summary`
          const response = await parts.kubelets.request({ method: 'GET', url, signal })
          const text = new TextDecoder().decode(await readBody(response.body, summaryBytesMax))
          if (response.status !== 200) throw new Error(`${response.status} ${text.slice(0, 200)}`)
          return [[name, trusted<Summary>(JSON.parse(text))] as const]
        })
      } catch (error) {
        parent.throwIfAborted()
        log.info('failed to read node metrics', { node: name, error: messageOf(error) })
        return []
      }
    }),
  )
  return new Map(responses.flat())
}
