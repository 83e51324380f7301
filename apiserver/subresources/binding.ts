/**
 * POST pods/{name}/binding assigns a pod to a node. The store's compare-and-swap ensures that a pod is bound
 * once. Any second binding is a conflict, even to the same node.
 * Source: k8s.io/kubernetes pkg/registry/core/pod/storage/storage.go.
 */
import type { Features } from '../../lib/api/features.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { decode } from '../../lib/api/meta/codec.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { setCondition } from '../../lib/api/meta/conditions.ts'
import { fieldOf, withFields } from '../../lib/api/meta/json.ts'
import { badRequest, conflict, methodNotSupported, success } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { PodCondition } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { updateObject } from '../registry/update.ts'
import { admitted } from './admitted.ts'
import { encodedResponse } from '../verbs/encode.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { checkNameAndNamespace, writeCall } from '../verbs/write-scope.ts'

export interface BindingRequest {
  readonly node: string
  readonly uid: string | undefined
  readonly annotations: Readonly<Record<string, string>>
  readonly labels?: Readonly<Record<string, string>> | undefined
}

/** @throws ApiError 400, 404, 409 */
export async function serveBinding(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  if (request.info.verb !== 'create') throw methodNotSupported(request.kind, request.info.verb)
  const object = await readBinding(request)
  return await bindPod(parts, request, object)
}

/**
 * POST bindings, the legacy endpoint that takes the pod name from the body. @throws ApiError 400, 404, 409
 */
export async function createBinding(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const object = await readBinding(request)
  const { name = '' } = object.metadata
  if (name === '') throw badRequest('metadata.name: Required value: must be the name of the pod')
  const info = { ...request.info, name, subresource: 'binding' }
  return await bindPod(parts, { ...request, info, kind: anyKind(pods) }, object)
}

async function readBinding(request: ResourceExchange): Promise<KubeObject> {
  const bytes = await readBody(request.http.body)
  const contentType = request.http.headers['content-type'] ?? ''
  return decode(bytes, contentType, { group: '', version: 'v1', kind: 'Binding' }).object
}

async function bindPod(parts: Parts, request: ResourceExchange, sent: KubeObject): Promise<HttpResponse> {
  checkNameAndNamespace(request, sent)
  const context = encodeContext(parts, request)
  const scope = { ...writeCall(request, 'binding').scope, isAdmitted: true }
  const binding = parseBinding(await admitted(parts, request, { object: sent, dryRun: scope.dryRun }))
  const nowText = formatTime(parts.platform.clock.wallMs())
  await updateObject(parts.registry, scope, request.info.name, {
    apply: (pod) => applyBinding({ kind: request.kind, features: parts.features }, pod, binding, nowText),
  })
  return encodedResponse({ ...context.representation, as: 'none' }, 201, { ...success(), code: 201 })
}

function parseBinding(object: KubeObject): BindingRequest {
  const target = object['target']
  const node = fieldOf(target, 'name')
  const kind = fieldOf(target, 'kind')
  if (typeof node !== 'string' || node === '')
    throw badRequest('target.name: Required value: must be the name of the node')
  if (kind !== undefined && kind !== '' && kind !== 'Node')
    throw badRequest(`target.kind: Unsupported value: ${JSON.stringify(kind)}: supported values: "Node"`)
  return {
    node,
    uid: object.metadata.uid,
    annotations: object.metadata.annotations ?? {},
    labels: object.metadata.labels,
  }
}

/** Returns the bound pod. @throws ApiError 409 if it is already bound, is terminating, or has another UID */
export function applyBinding(
  { kind, features: { gates } }: Pick<ResourceExchange, 'kind'> & { readonly features: Features },
  pod: Persisted<KubeObject>,
  binding: BindingRequest,
  nowText: string,
): KubeObject {
  const { name } = pod.metadata
  if (binding.uid && binding.uid !== pod.metadata.uid)
    throw conflict(
      kind,
      name,
      `Precondition failed: UID in precondition: ${binding.uid}, UID in object meta: ${pod.metadata.uid}`,
    )
  if (pod.metadata.deletionTimestamp !== undefined)
    throw conflict(kind, name, `pod ${name} is being deleted, cannot be assigned to a host`)
  const { spec, status } = asKind('Pod', pod)
  const present = spec.nodeName ?? ''
  sometimes('binding: a pod is already bound', present !== '')
  if (present !== '')
    throw conflict(kind, name, `pod ${name} is already assigned to node ${JSON.stringify(present)}`)
  if ((spec.schedulingGates ?? []).length > 0)
    throw conflict(kind, name, `pod ${name} has non-empty .spec.schedulingGates`)
  const scheduled = { type: 'PodScheduled', status: 'True' } as const
  const conditions: readonly PodCondition[] = setCondition(status.conditions ?? [], scheduled, nowText)
  const labels =
    gates.PodTopologyLabelsAdmission && binding.labels
      ? { ...pod.metadata.labels, ...binding.labels }
      : pod.metadata.labels
  const nominatedNodeName = gates.ClearingNominatedNodeNameAfterBinding ? undefined : status.nominatedNodeName
  return {
    ...pod,
    metadata: { ...withFields(pod.metadata, { labels }), annotations: mergedAnnotations(pod, binding) },
    spec: { ...spec, nodeName: binding.node },
    status: withFields(status, { conditions, nominatedNodeName }),
  }
}

function mergedAnnotations(
  pod: KubeObject,
  binding: BindingRequest,
): Readonly<Record<string, string>> | undefined {
  if (Object.keys(binding.annotations).length === 0) return pod.metadata.annotations
  return { ...pod.metadata.annotations, ...binding.annotations }
}
