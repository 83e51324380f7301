/**
 * Reads files of group apiserver.config.k8s.io. A field that is not known is an error, for what it asks for
 * would not hold. Every error names its field. Pure.
 */
import { objectAt } from '../api/meta/file-fields.ts'
import type { JsonObject } from '../api/meta/json.ts'
import { parseYaml } from '../api/meta/yaml.ts'

const versions = ['v1', 'v1beta1', 'v1alpha1'].map((version) => `apiserver.config.k8s.io/${version}`)
const nestingMax = 20

/** The fields of a file of this kind. @throws Error when it is another, or has other fields */
export function configurationOf(text: string, kind: string, fields: readonly string[]): JsonObject {
  const root = objectAt(parseYaml(text, nestingMax).value, '', ['apiVersion', 'kind', ...fields])
  if (!versions.includes(String(root['apiVersion'])) || root['kind'] !== kind)
    throw new Error(`expected kind ${kind} of ${versions[0]}`)
  return root
}
