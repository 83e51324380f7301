/**
 * Edits an object by paths such as `spec.replicas`. `pod.` stands for the pod spec of any workload, and
 * `container.` for its first container. `metadata.` is optional before labels, annotations and the like.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { fieldOf, isArray, type JsonObject, trusted, withValueAt } from '../../lib/api/meta/json.ts'

/** Sets each field. `null` removes one. */
export function withFieldsSet(object: KubeObject, fields: JsonObject): KubeObject {
  let result: unknown = object
  for (const [field, value] of Object.entries(fields))
    result = replaced(result, pathOf(object.kind, field), value ?? undefined)
  return trusted(result)
}

const podSpecs: Readonly<Record<string, string>> = {
  Pod: 'spec',
  CronJob: 'spec.jobTemplate.spec.template.spec',
}

function pathOf(kind: string, field: string): readonly string[] {
  const full = field
    .replace(/^container\./, 'pod.containers.0.')
    .replace(/^pod(?=\.)/, podSpecs[kind] ?? 'spec.template.spec')
    .replace(/^(?=labels|annotations|finalizers|ownerReferences)/, 'metadata.')
  // The key of a label or an annotation may contain dots, so it is not split.
  const [path = '', key] = full.split(/(?<=\.labels|\.annotations)\.(.*)/)
  return [...path.split('.'), ...(key ? [key] : [])]
}

function replaced(parent: unknown, [field, ...rest]: readonly string[], value: unknown): unknown {
  if (field === undefined) return value
  if (isArray(parent)) return parent.with(Number(field), replaced(parent[Number(field)], rest, value))
  return withValueAt(parent, [field], replaced(fieldOf(parent, field), rest, value))
}
