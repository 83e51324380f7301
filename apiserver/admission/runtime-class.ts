/**
 * RuntimeClass applies the overhead and scheduling constraints of a pod's runtime class.
 * Source: k8s.io/kubernetes plugin/pkg/admission/runtimeclass.
 */
import { asKind } from '../../api/meta/as-kind.ts'
import { deepEqual, fieldOf } from '../../api/meta/json.ts'
import { forbidden } from '../../api/meta/status.ts'
import { runtimeClasses } from '../../api/node/runtime-class.ts'
import type { PodSpec, RuntimeClass } from '../../api/types.ts'
import { findObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

export function runtimeClass(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'RuntimeClass',
    async mutate(attributes, object) {
      const isPod = isCore(attributes, 'pods') && attributes.subresource === ''
      if (!isPod || attributes.operation !== 'CREATE') return object
      const pod = asKind('Pod', object)
      if (!pod.spec) return object
      const name = pod.spec.runtimeClassName
      if (!name && pod.spec.overhead)
        throw forbidden(
          attributes.kind,
          attributes.name,
          'pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead',
        )
      if (!name) return object
      const found = await findObject(lookup, runtimeClasses, '', name)
      if (!found)
        throw forbidden(
          attributes.kind,
          attributes.name,
          `pod rejected: RuntimeClass ${JSON.stringify(name)} not found`,
        )
      const spec = withClass(attributes, pod.spec, found)
      return { ...pod, spec }
    },
  }
}

function withClass(attributes: Attributes, spec: PodSpec, found: RuntimeClass): PodSpec {
  const overhead = found.overhead?.podFixed
  if (spec.overhead !== undefined && !deepEqual(spec.overhead, overhead ?? {}))
    throw forbidden(
      attributes.kind,
      attributes.name,
      "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead",
    )
  for (const [key, value] of Object.entries(found.scheduling?.nodeSelector ?? {})) {
    const own = fieldOf(spec.nodeSelector, key)
    if (typeof own !== 'string' || own === value) continue
    const conflict = `conflict: runtimeClass.scheduling.nodeSelector[${key}] = ${value}; pod.spec.nodeSelector[${key}] = ${own}`
    throw forbidden(attributes.kind, attributes.name, conflict)
  }
  return {
    ...spec,
    ...(overhead === undefined ? {} : { overhead }),
    ...(found.scheduling?.nodeSelector === undefined
      ? {}
      : { nodeSelector: { ...found.scheduling.nodeSelector, ...spec.nodeSelector } }),
    ...(found.scheduling?.tolerations === undefined
      ? {}
      : { tolerations: [...(spec.tolerations ?? []), ...found.scheduling.tolerations] }),
  }
}
