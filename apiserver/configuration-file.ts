/**
 * Parses apiserver.config.k8s.io files. Unknown fields are rejected so that no setting is silently ignored.
 */
import { objectAt } from '../lib/api/meta/file-fields.ts'
import type { JsonObject } from '../lib/api/meta/json.ts'
import { parseYaml } from '../lib/api/meta/yaml.ts'

const versions = ['v1', 'v1beta1', 'v1alpha1'].map((version) => `apiserver.config.k8s.io/${version}`)
const nestingMax = 20

/** @throws Error if the file has another kind or an unknown field */
export function parseConfigurationFile(text: string, kind: string, fields: readonly string[]): JsonObject {
  const root = objectAt(parseYaml(text, nestingMax).value, '', ['apiVersion', 'kind', ...fields])
  if (!versions.includes(String(root['apiVersion'])) || root['kind'] !== kind)
    throw new Error(`expected kind ${kind} of ${versions[0]}`)
  return root
}
