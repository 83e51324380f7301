/**
 * Writes `dist/descriptions.json`: what each field of each type is for, as `kubectl explain` shows it. The texts are
 * Kubernetes' own (Apache-2.0), taken from the doc comments of its JavaScript client, a package of the build alone.
 * That client has no text for a field that refers to another type; those come from `kubernetes-types`.
 *
 * Keys are the client's names of types (`V1Container`, or `CoreV1Event` where two groups have one), then fields;
 * '' is the type itself. `apiserver/openapi/descriptions.ts` reads it.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const models = 'node_modules/@kubernetes/client-node/dist/gen/models'
/** Stable versions: no other is served. */
const served = /^((?:[A-Z][a-z]+)?V[12][A-Z]\w*)\.d\.ts$/
const commented = /\/\*\*\s*([^]*?)\s*\*\/\s*(?:export declare class \w+ \{|'_?([^']+)'\??:)/g

/** @returns nothing */
export function writeDescriptions(root) {
  const types = {}
  for (const file of readdirSync(join(root, models)).sort()) {
    const name = served.exec(file)?.[1]
    if (name !== undefined) types[name] = fieldsOf(readFileSync(join(root, models, file), 'utf8'))
  }
  addReferences(types, join(root, 'node_modules/kubernetes-types'))
  writeFileSync(join(root, 'dist', 'descriptions.json'), JSON.stringify(types))
}

function addReferences(types, folder) {
  for (const file of readdirSync(folder, { recursive: true }).sort()) {
    const [, group, version] = /^(\w+)\/v([12])\.d\.ts$/.exec(file) ?? []
    if (group === undefined) continue
    for (const [, name, body] of readFileSync(join(folder, file), 'utf8').matchAll(/^export interface (\w+) \{([^]*?)^\}/gm)) {
      const short = `V${version}${name}`
      const fields = types[`${group[0].toUpperCase()}${group.slice(1)}${short}`] ?? types[short] ?? {}
      for (const [, comment, field] of body.matchAll(/\/\*\*\s*([^]*?)\s*\*\/\s*(?:readonly )?"?([\w$-]+)"?\??:/g)) fields[field] ??= plain(comment)
    }
  }
}

function fieldsOf(text) {
  // The first comment is the generator's own.
  const code = text.slice(text.indexOf('*/') + 2)
  const fields = {}
  for (const [, comment, field = ''] of code.matchAll(commented)) fields[field.replaceAll('_', '-')] = plain(comment)
  return fields
}

function plain(comment) {
  return comment
    .split('\n')
    .map((line) => line.replace(/^\s*\*\s?/, ''))
    .join('\n')
    .replaceAll(/\\(['"\\])/g, '$1')
}
