/**
 * The pods/ephemeralcontainers and pods/resize subresources. Each copies only its own fields from the
 * submitted pod.
 * Source: KEP-277, KEP-1287; k8s.io/kubernetes pkg/registry/core/pod/strategy.go.
 */
import { ephemeralProblems, resizeProblems } from '../../lib/api/core/pod-parts-validation.ts'
import type { Features } from '../../lib/api/features.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { FieldError } from '../../lib/api/meta/field-error.ts'
import { invalid, methodNotSupported } from '../../lib/api/meta/status.ts'
import type { Container, Pod } from '../../lib/api/types.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { updateObject } from '../registry/update.ts'
import { getVerb } from '../verbs/get.ts'
import { readChange } from '../verbs/change.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { writeCall, writeResponse } from '../verbs/write-scope.ts'

/** Defines which fields a subresource copies, and how it validates the change. */
interface PodSubresource {
  readonly takeOver: (current: Pod, given: Pod, features: Features) => Pod
  readonly problemsOf: (next: Pod, previous: Pod, features: Features) => readonly FieldError[]
}

const ephemeralContainersSubresource: PodSubresource = {
  takeOver: withEphemeralContainers,
  problemsOf: ephemeralProblems,
}
const resizeSubresource: PodSubresource = { takeOver: withResources, problemsOf: resizeProblems }

/** GET, PUT, PATCH pods/{name}/ephemeralcontainers. */
export function serveEphemeralContainers(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  return servePart(parts, request, ephemeralContainersSubresource)
}

/** GET, PUT, PATCH pods/{name}/resize. */
export function serveResize(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  return servePart(parts, request, resizeSubresource)
}

/** @throws ApiError 404, 405, 409, 422 */
async function servePart(
  parts: Parts,
  request: ResourceExchange,
  subresource: PodSubresource,
): Promise<HttpResponse> {
  const { info } = request
  if (info.verb === 'get') return await getVerb(parts, request)
  if (info.verb !== 'update' && info.verb !== 'patch') throw methodNotSupported(request.kind, info.verb)
  encodeContext(parts, request)
  const call = writeCall(request, info.subresource)
  const change = await readChange(parts, request, call)
  const outcome = await updateObject(parts.registry, call.scope, info.name, {
    apply: (current) => {
      const given = request.kind.setDefaults(change.apply(current))
      const before = asKind('Pod', request.kind.setDefaults(current))
      const pod = subresource.takeOver(before, asKind('Pod', given), parts.features)
      const problems = subresource.problemsOf(pod, before, parts.features)
      if (problems.length > 0) throw invalid({ group: '', resource: 'Pod' }, info.name, problems)
      const { resourceVersion } = given.metadata
      const { managedFields } = (call.scope.isApply ? given : current).metadata
      return {
        ...pod,
        metadata: { ...current.metadata, resourceVersion, managedFields },
      }
    },
  })
  return writeResponse(parts, request, outcome)
}

function withEphemeralContainers(current: Pod, given: Pod): Pod {
  const { ephemeralContainers = [] } = given.spec ?? {}
  return { ...current, spec: { ...(current.spec ?? { containers: [] }), ephemeralContainers } }
}

/**
 * Copies the resources from `given`. The result has the container order and count of `given`, so that
 * validation can reject changes to them.
 */
function withResources(current: Pod, given: Pod, { gates }: Features): Pod {
  const resized = (present: readonly Container[] = [], wanted: readonly Container[] = []) =>
    wanted.map((container) => {
      const same = present.find(({ name }) => name === container.name)
      return same
        ? {
            ...same,
            resources: container.resources ?? {},
            ...(container.resizePolicy && { resizePolicy: container.resizePolicy }),
          }
        : container
    })
  const { containers, initContainers } = current.spec ?? {}
  const inits = resized(initContainers, given.spec?.initContainers)
  return {
    ...current,
    spec: {
      ...current.spec,
      ...(gates.InPlacePodLevelResourcesVerticalScaling && { resources: given.spec?.resources }),
      containers: resized(containers, given.spec?.containers),
      ...(inits.length === 0 ? {} : { initContainers: inits }),
    },
  }
}
