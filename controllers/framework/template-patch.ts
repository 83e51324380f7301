/**
 * Serializes a pod template as the strategic merge patch in a ControllerRevision. The bytes must equal
 * upstream's, because clients find the current revision by comparing them.
 *
 *   {"spec":{"template":{"$patch":"replace","metadata":{"labels":{…}},"spec":{…}}}}
 *
 * Go emits non-pointer structs even when they are empty (`metadata`, `resources`), omits empty lists and
 * maps, and sorts keys. Before 1.34 it also emits `"creationTimestamp":null`.
 * Source: Kubernetes pkg/controller/daemon/update.go, pkg/controller/statefulset (getPatch).
 */
import { isArray, isObject, type JsonObject, trusted, valueAt } from '../../lib/api/meta/json.ts'
import type { ControllerRevision, PodTemplateSpec } from '../../lib/api/types.ts'

const mapFields: ReadonlySet<string> = new Set([
  'annotations',
  'labels',
  'limits',
  'matchLabels',
  'nodeSelector',
  'options',
  'overhead',
  'requests',
  'volumeAttributes',
])
const containerFields: ReadonlySet<string> = new Set(['containers', 'ephemeralContainers', 'initContainers'])

/** The data of a revision of `template`, in Kubernetes 1.`minor`. */
export function templatePatch(template: PodTemplateSpec | undefined, minor: number): JsonObject {
  const { $patch: _, metadata, spec, ...rest }: JsonObject = { ...template }
  const written = { $patch: 'replace', ...rest, metadata: metadataOf(metadata), spec: spec ?? {} }
  return { spec: { template: sorted(written, '', minor) } }
}

/** The template that a revision holds. */
export function revisionTemplateOf(revision: ControllerRevision): PodTemplateSpec {
  const { $patch: _, ...template } = trusted<PodTemplateSpec & { $patch?: string }>(
    valueAt(revision.data, ['spec', 'template']) ?? {},
  )
  return template
}

function metadataOf(metadata: unknown): JsonObject {
  return { ...(isObject(metadata) ? metadata : {}), creationTimestamp: null }
}

/** Sorts keys and applies Go's omitempty rules. `field` is the name of the value. */
function sorted(value: unknown, field: string, minor: number): unknown {
  if (isArray(value))
    return value.map((item) => sorted(item, containerFields.has(field) ? 'container' : '', minor))
  if (!isObject(value)) return value
  const full = completed(value, field)
  const entries = Object.entries(full)
    .filter(([key, child]) => !isLeftOut(key, child, minor))
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([key, child]) => [key, sorted(child, key, minor)]))
}

function completed(value: JsonObject, field: string): JsonObject {
  if (field === 'container') return { resources: {}, ...value }
  if (field !== 'volumeClaimTemplate') return value
  const { metadata, spec } = value
  return {
    ...value,
    metadata: metadataOf(metadata),
    spec: { resources: {}, ...(isObject(spec) ? spec : {}) },
  }
}

function isLeftOut(key: string, value: unknown, minor: number): boolean {
  if (value === undefined || (value === null && (key !== 'creationTimestamp' || minor >= 34))) return true
  if (isArray(value)) return value.length === 0
  return isObject(value) && mapFields.has(key) && Object.keys(value).length === 0
}
