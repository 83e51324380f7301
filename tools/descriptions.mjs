/**
 * Writes `dist/descriptions.json`, the field descriptions that `kubectl explain` shows. They are Kubernetes'
 * own (Apache-2.0), extracted at build time from the doc comments of its JavaScript client. Fields that refer
 * to another type have no comment there and are taken from `kubernetes-types`.
 *
 * The keys are the client's type names (`V1Container`, or `CoreV1Event` if ambiguous), then field names; ''
 * describes the type itself. `apiserver/openapi/descriptions.ts` reads the file.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const models = 'node_modules/@kubernetes/client-node/dist/gen/models'
/** Stable versions only. */
const served = /^((?:[A-Z][a-z]+)?V[12][A-Z]\w*)\.d\.ts$/
const commented = /\/\*\*\s*([^]*?)\s*\*\/\s*(?:export declare class \w+ \{|'_?([^']+)'\??:)/g

export function writeDescriptions(root) {
  const types = {}
  for (const file of readdirSync(join(root, models)).sort()) {
    const name = served.exec(file)?.[1]
    if (name !== undefined) types[name] = fieldsOf(readFileSync(join(root, models, file), 'utf8'))
  }
  addReferences(types, join(root, 'node_modules/kubernetes-types'))
  writeFileSync(join(root, 'dist', 'descriptions.json'), JSON.stringify(types))
}

function addReferences(types, directory) {
  for (const file of readdirSync(directory, { recursive: true }).sort()) {
    const [, group, version] = /^(\w+)\/v([12])\.d\.ts$/.exec(file) ?? []
    if (group === undefined) continue
    for (const [, name, body] of readFileSync(join(directory, file), 'utf8').matchAll(/^export interface (\w+) \{([^]*?)^\}/gm)) {
      const short = `V${version}${name}`
      const fields = types[`${group[0].toUpperCase()}${group.slice(1)}${short}`] ?? types[short] ?? {}
      for (const [, comment, field] of body.matchAll(/\/\*\*\s*([^]*?)\s*\*\/\s*(?:readonly )?"?([\w$-]+)"?\??:/g)) fields[field] ??= plain(comment)
    }
  }
}

function fieldsOf(text) {
  // Skip the file header.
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
