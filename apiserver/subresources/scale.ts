/**
 * GET, PUT and PATCH {resource}/{name}/scale, which exposes a workload's replica count as an autoscaling/v1
 * Scale. The Scale has the workload's resourceVersion.
 */
import { fieldOf, isObject, trusted, valueAt, withValueAt } from '../../lib/api/meta/json.ts'
import { labelSelectorFrom, formatSelector, selectorFromLabels } from '../../lib/api/meta/selector.ts'
import { invalid, methodNotSupported, notFound } from '../../lib/api/meta/status.ts'
import type { KubeObject, ScalePaths } from '../../lib/api/kind.ts'
import type { LabelSelector } from '../../lib/api/types.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { readStored } from '../registry/conversion.ts'
import { withMetadata } from '../registry/metadata.ts'
import { updateObject } from '../registry/update.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { valueResponse } from '../verbs/encode.ts'
import { applyIntent, readIntent } from '../verbs/apply.ts'
import { readChange } from '../verbs/change.ts'
import { admitted } from './admitted.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { checkNameAndNamespace, type WriteCall, writeCall } from '../verbs/write-scope.ts'

const scaleDefinition = 'io.k8s.api.autoscaling.v1.Scale'
const scaleGvk = { group: 'autoscaling', version: 'v1', kind: 'Scale' }

/** @throws ApiError 400, 404, 405, 409, 422 */
export async function serveScale(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  switch (request.info.verb) {
    case 'get':
      return await getScale(parts, request)
    case 'update':
    case 'patch':
      return await changeScale(parts, request)
    default:
      throw methodNotSupported(request.kind, request.info.verb)
  }
}

async function getScale(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info } = request
  const stored = await parts.storage.get(storageKeyOf(kind, info.namespace, info.name))
  if (!stored) throw notFound(kind, info.name)
  const scale = scaleOf(await readStored(kind, stored), pathsOf(request))
  return valueResponse(encodeContext(parts, request), 200, scale)
}

/** Given the current workload, returns the requested Scale and the workload to apply it to. */
type ScaleChange = (current: KubeObject) => { readonly scale: KubeObject; readonly workload: KubeObject }

async function readScaleChange(
  parts: Pick<Parts, 'registry'>,
  request: ResourceExchange,
  call: WriteCall,
): Promise<ScaleChange> {
  const paths = pathsOf(request)
  const { schema: _schema, ...kind } = request.kind
  const asScale = { ...request, kind: { ...kind, ...scaleGvk, definition: scaleDefinition } }
  if (!call.scope.isApply) {
    const { apply } = await readChange(parts, asScale, call)
    return (workload) => ({ scale: apply(scaleOf(workload, paths)), workload })
  }
  // Ownership of the replicas field is tracked in the workload's managedFields.
  const { spec, metadata } = await readIntent(asScale, call)
  const replicas = fieldOf(spec, 'replicas')
  return (live) => {
    const bare = { apiVersion: live.apiVersion, kind: live.kind, metadata: {} }
    const intent = replicas === undefined ? bare : withValueAt(bare, paths.specReplicas, replicas)
    const workload = applyIntent(parts, call, { intent, live })
    const scale = scaleOf(replicas === undefined ? live : workload, paths)
    return { scale: withMetadata(scale, metadata), workload }
  }
}

async function changeScale(
  parts: Pick<Parts, 'platform' | 'registry'>,
  request: ResourceExchange,
): Promise<HttpResponse> {
  const paths = pathsOf(request)
  const context = encodeContext(parts, request)
  const call = writeCall(request, 'scale')
  const change = await readScaleChange(parts, request, call)
  const outcome = await updateObject(parts.registry, { ...call.scope, isAdmitted: true }, request.info.name, {
    apply: async (current) => {
      const { scale: object, workload } = change(current)
      const scale = await admitted(parts, request, {
        object,
        oldObject: scaleOf(current, paths),
        dryRun: call.scope.dryRun,
      })
      const resourceVersion = scale.metadata.resourceVersion || current.metadata.resourceVersion
      return withValueAt(
        withMetadata(workload, { resourceVersion }),
        paths.specReplicas,
        replicasOf(request, scale),
      )
    },
  })
  return valueResponse(context, 200, scaleOf(outcome.object, paths))
}

function replicasOf(request: ResourceExchange, scale: KubeObject): number {
  checkNameAndNamespace(request, scale)
  const replicas = fieldOf(scale['spec'], 'replicas') ?? 0
  if (typeof replicas === 'number' && Number.isSafeInteger(replicas) && replicas >= 0) return replicas
  throw invalid({ group: scaleGvk.group, resource: scaleGvk.kind }, request.info.name, [
    {
      type: 'FieldValueInvalid',
      field: 'spec.replicas',
      message: `Invalid value: ${JSON.stringify(replicas)}: must be greater than or equal to 0`,
    },
  ])
}

function pathsOf(request: ResourceExchange): ScalePaths {
  return defined(request.kind.scale, `scale paths of ${request.kind.resource}`)
}

function scaleOf(object: KubeObject, paths: ScalePaths): KubeObject {
  const { name, namespace, uid, resourceVersion, creationTimestamp } = object.metadata
  const selector = selectorText(valueAt(object, paths.selector))
  return {
    kind: 'Scale',
    apiVersion: 'autoscaling/v1',
    metadata: { name, namespace, uid, resourceVersion, creationTimestamp },
    spec: { replicas: valueAt(object, paths.specReplicas) ?? 0 },
    status: {
      replicas: valueAt(object, paths.statusReplicas) ?? 0,
      ...(selector === '' ? {} : { selector }),
    },
  }
}

function selectorText(value: unknown): string {
  if (typeof value === 'string') return value
  if (!isObject(value)) return ''
  const isLabelSelector = 'matchLabels' in value || 'matchExpressions' in value
  return formatSelector(
    isLabelSelector
      ? labelSelectorFrom(trusted<LabelSelector>(value))
      : selectorFromLabels(trusted<Readonly<Record<string, string>>>(value)),
  )
}
