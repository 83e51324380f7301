/**
 * pods/ephemeralcontainers and pods/resize: the two ways to change a running pod's containers. Each takes
 * over its own part of the pod that is sent and nothing else.
 * Source: KEP-277, KEP-1287; k8s.io/kubernetes pkg/registry/core/pod/strategy.go.
 */
import { ephemeralProblems, resizeProblems } from '../../api/core/pod-parts-validation.ts'
import { decodeValue, mediaTypeOf } from '../../api/meta/codec.ts'
import type { FieldError } from '../../api/meta/field-error.ts'
import { trusted } from '../../api/meta/json.ts'
import { invalid, methodNotSupported } from '../../api/meta/status.ts'
import type { KubeObject } from '../../api/kind.ts'
import type { Container, Pod } from '../../api/types.ts'
import type { HttpResponse } from '../../platform/network.ts'
import type { Parts } from '../parts.ts'
import { readBody } from '../pipeline/read-body.ts'
import { updateObject } from '../registry/update.ts'
import { getVerb } from '../verbs/get.ts'
import { parsePatch, patcherOf, patchRacesMax } from '../verbs/patch.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { checkPlace, readObject, writeCall, writeResponse } from '../verbs/write-scope.ts'

/** One door: the part of a given pod that it takes, and what may be wrong with the change. */
interface Door {
  readonly takeOver: (current: Pod, given: Pod) => Pod
  readonly problemsOf: (next: Pod, previous: Pod) => readonly FieldError[]
}

const ephemeralDoor: Door = { takeOver: withEphemeralContainers, problemsOf: ephemeralProblems }
const resizeDoor: Door = { takeOver: withResources, problemsOf: resizeProblems }

/** GET, PUT, PATCH pods/{name}/ephemeralcontainers. */
export function serveEphemeralContainers(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  return servePart(parts, request, ephemeralDoor)
}

/** GET, PUT, PATCH pods/{name}/resize. */
export function serveResize(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  return servePart(parts, request, resizeDoor)
}

/** @throws ApiError 404, 405, 409, 422 */
async function servePart(parts: Parts, request: ResourceExchange, door: Door): Promise<HttpResponse> {
  const { info } = request
  if (info.verb === 'get') return await getVerb(parts, request)
  if (info.verb !== 'update' && info.verb !== 'patch') throw methodNotSupported(request.kind, info.verb)
  encodeContext(parts, request)
  const change = info.verb === 'update' ? await readUpdate(request) : await readPatch(request)
  const { scope } = writeCall(request, info.subresource)
  const outcome = await updateObject(parts.registry, scope, info.name, {
    racesMax: patchRacesMax,
    apply: (current) => {
      const given = change(current)
      const before = trusted<Pod>(current)
      const pod = door.takeOver(before, trusted<Pod>(given))
      const problems = door.problemsOf(pod, before)
      if (problems.length > 0) throw invalid({ group: '', resource: 'Pod' }, info.name, problems)
      const { resourceVersion } = given.metadata
      return trusted<KubeObject>({ ...pod, metadata: { ...current.metadata, resourceVersion } })
    },
  })
  return writeResponse(parts, request, outcome)
}

async function readUpdate(request: ResourceExchange): Promise<(current: KubeObject) => KubeObject> {
  const object = await readObject(request, writeCall(request, '').options)
  checkPlace(request, object)
  return () => request.kind.setDefaults(object)
}

async function readPatch(request: ResourceExchange): Promise<(current: KubeObject) => KubeObject> {
  const { kind, http } = request
  const patch = parsePatch(await readBody(http.body))
  const patched = patcherOf(mediaTypeOf(http.headers['content-type'] ?? ''), request, patch)
  return (current) => kind.setDefaults(decodeValue(patched(current), kind).object)
}

function withEphemeralContainers(current: Pod, given: Pod): Pod {
  const { ephemeralContainers = [] } = given.spec ?? {}
  return trusted<Pod>({ ...current, spec: { ...current.spec, ephemeralContainers } })
}

/** The containers as they are, in the order and number that was given, with the given resources. */
function withResources(current: Pod, given: Pod): Pod {
  const resized = (present: readonly Container[] = [], wanted: readonly Container[] = []) =>
    wanted.map((container) => {
      const same = present.find(({ name }) => name === container.name)
      return same ? { ...same, resources: container.resources ?? {} } : container
    })
  const { containers, initContainers } = current.spec ?? {}
  const inits = resized(initContainers, given.spec?.initContainers)
  return trusted<Pod>({
    ...current,
    spec: {
      ...current.spec,
      containers: resized(containers, given.spec?.containers),
      ...(inits.length === 0 ? {} : { initContainers: inits }),
    },
  })
}
