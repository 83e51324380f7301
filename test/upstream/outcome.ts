/**
 * Summarizes a response as one line for comparison. It has the status code and, for a rejection, whether the
 * error names the varied field. For an accepted object, it has the warnings and the fields that the server
 * set or dropped.
 */
import { fieldOf, isArray, valueAt } from '../../lib/api/meta/json.ts'
import type { VariationTrial } from './trials.ts'

/** The suffix for a rejection that names the varied field. */
export const atField = ' here'

/** Fields that vary between runs or clusters. */
const volatile =
  /^metadata\.(uid|resourceVersion|managedFields)|(creationTimestamp|timeAdded|last\w+Time)$|^spec\.(username|groups|extra)|^status\.(\w*[rR]ules|reason|error|incomplete|allowed)\b/
const drawn = /(clusterIP|clusterIPs\.0|[nN]odePort|controller-uid)$/

export function trialOutcomeOf({
  variation,
  expected,
  reply: { status, body, warnings },
}: VariationTrial): string {
  if (status >= 300 || status === 0) {
    const causes = valueAt(body, ['details', 'causes'])
    const fields = (isArray(causes) ? causes : []).map((cause) =>
      String(fieldOf(cause, 'field')).replace(/\[(.*?)\]/g, '.$1'),
    )
    return `${status}${fields.includes(variation.path.join('.')) ? atField : ''}`
  }
  const before = new Map(leavesOf(expected, ''))
  const after = new Map(leavesOf(body, ''))
  const changes = [...new Set([...before.keys(), ...after.keys()])]
    .sort()
    .filter((path) => before.get(path) !== after.get(path))
    .map((path) => `${path}=${after.get(path) ?? ''}`)
  // Ignore Skedia's own warnings about unimplemented features.
  const warningLines = warnings
    .filter((text) => !text.includes(': accepted, but '))
    .map((text) => `! ${text}`)
  return [status, ...changes, ...warningLines.sort()].join(' | ').replace(/a{64,}/g, 'a…')
}

/** Empty strings, lists and objects count as absent, because Go omits them depending on the field's type. */
function* leavesOf(value: unknown, path: string): Generator<readonly [string, string]> {
  if (value === null || value === undefined || value === '' || volatile.test(path)) return
  if (typeof value !== 'object') yield [path, drawn.test(path) && value !== 'None' ? '*' : String(value)]
  else
    for (const [field, child] of Object.entries(value))
      yield* leavesOf(child, path === '' ? field : `${path}.${field}`)
}
