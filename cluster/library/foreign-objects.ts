/** Undoes the renaming of fields in the models of `@kubernetes/client-node`, such as `_from` for `from`. */
import { isArray, isObject, trusted } from '../../lib/api/meta/json.ts'
import type { ApiObject } from '../../lib/client/index.ts'

/** Only the models of these kinds have renamed fields. */
const kinds =
  /^(v1 LimitRange|(networking|resource|apiextensions)\.k8s\.io\/\w+ (NetworkPolicy|ResourceSlice|CustomResourceDefinition))$/
/** Fields whose keys are names that the user chose, and are not renamed. */
const maps = /^(properties|patternProperties|definitions|dependencies|attributes|capacity)$/
/** Fields whose values are the user's data, in which nothing is renamed. */
const data = /^(metadata|default|enum|example|\w+Selector)$/

export function toApiFields<T extends ApiObject>(object: T): T {
  return kinds.test(`${object.apiVersion} ${object.kind}`) ? trusted(renamed(object, false)) : object
}

function renamed(value: unknown, isMap: boolean): unknown {
  if (isArray(value)) return value.map((item) => renamed(item, false))
  if (!isObject(value) || 'toJSON' in value) return value
  const entries = Object.entries(value).map(([key, item]) => {
    if (isMap) return [key, renamed(item, false)]
    const name = key.startsWith('x_kubernetes_')
      ? key.replaceAll('_', '-')
      : key.replace(/^_(?=(default|enum|from|int)$)/, '')
    return [name, data.test(name) ? item : renamed(item, maps.test(name))]
  })
  return Object.fromEntries(entries)
}
