/**
 * RuntimeClass applies the overhead and scheduling constraints of a pod's runtime class.
 * Source: k8s.io/kubernetes plugin/pkg/admission/runtimeclass.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { deepEqual, fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import { runtimeClasses } from '../../lib/api/node/runtime-class.ts'
import type { PodSpec, RuntimeClass } from '../../lib/api/types.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

const overheadMismatch = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"

export function runtimeClass(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'RuntimeClass',
    async mutate(attributes, object) {
      const spec = newPodSpec(attributes, object)
      if (!spec?.runtimeClassName) return object
      return {
        ...object,
        spec: withClass(attributes, spec, await classOf(lookup, attributes, spec.runtimeClassName)),
      }
    },
    // Checked again, because a webhook may have changed the overhead after `mutate`.
    async validate(attributes) {
      const { runtimeClassName: name, overhead } = newPodSpec(attributes, attributes.object) ?? {}
      const expected = name ? (await classOf(lookup, attributes, name)).overhead : undefined
      if (deepEqual(overhead ?? {}, expected?.podFixed ?? {})) return
      const missing = 'pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead'
      throw forbidden(attributes.kind, attributes.name, expected ? overheadMismatch : missing)
    },
  }
}

function newPodSpec(attributes: Attributes, object: KubeObject | undefined): PodSpec | undefined {
  const isPod = isCore(attributes, 'pods') && attributes.subresource === ''
  return isPod && attributes.operation === 'CREATE' && object ? asKind('Pod', object).spec : undefined
}

async function classOf(lookup: Lookup, attributes: Attributes, name: string): Promise<RuntimeClass> {
  const found = await lookUpObject(lookup, runtimeClasses, '', name)
  if (found) return found
  throw forbidden(
    attributes.kind,
    attributes.name,
    `pod rejected: RuntimeClass ${JSON.stringify(name)} not found`,
  )
}

function withClass(attributes: Attributes, spec: PodSpec, found: RuntimeClass): PodSpec {
  const overhead = found.overhead?.podFixed
  if (found.overhead && Object.keys(spec.overhead ?? {}).length > 0 && !deepEqual(spec.overhead, overhead))
    throw forbidden(attributes.kind, attributes.name, overheadMismatch)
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
