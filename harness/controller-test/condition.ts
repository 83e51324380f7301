/** The condition of a `*.wait.yaml` file: each of its objects exists and has at least the given fields. */
import { fieldOf, isArray, isObject } from '../../lib/api/meta/json.ts'
import type { ClusterState } from '../../cluster/library/clients/types.ts'
import type { NamedObject } from '../../cluster/library/manifests.ts'
import { isSecret } from '../report/object-events.ts'

/** Describes the first difference, or returns undefined if the condition holds. */
export function unmetCondition(wanted: readonly NamedObject[], state: ClusterState): string | undefined {
  for (const { apiVersion: _version, ...fields } of wanted) {
    const { name, namespace } = fields.metadata
    const found = state.get(fields.kind, name, namespace)
    const difference = found === undefined ? 'does not exist' : differenceOf(fields.kind, fields, found, '')
    if (difference !== undefined) return `${fields.kind} ${name} ${difference}`
  }
  return undefined
}

/** Each item of a wanted list must match some item, in any order. */
function differenceOf(kind: string, wanted: unknown, found: unknown, path: string): string | undefined {
  if (isObject(wanted))
    return Object.entries(wanted)
      .map(([key, value]) => differenceOf(kind, value, fieldOf(found, key), `${path}.${key}`))
      .find((difference) => difference !== undefined)
  const holds = isArray(wanted)
    ? wanted.every(
        (item) => isArray(found) && found.some((one) => differenceOf(kind, item, one, path) === undefined),
      )
    : wanted === (found ?? null)
  if (holds) return undefined
  return isSecret(kind, path.slice(1))
    ? `does not have the expected ${path.slice(1)}`
    : `has ${path.slice(1)}: ${JSON.stringify(found ?? null)}, expected ${JSON.stringify(wanted)}`
}
