/**
 * Runs the request sequences in `requests.yaml`, which test verbs and options rather than individual fields.
 */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { canonicalJson, fieldOf, isArray, trusted } from '../../lib/api/meta/json.ts'
import type { ServerReply, SendRequest } from './trials.ts'

interface Step {
  /** A method or a type of patch, and a path in which `~` is the namespace: `merge /api/v1/~/pods/a`. */
  readonly send: string
  /** A string is sent as it is. */
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
  /** Dotted paths of the response fields to compare. `*` matches every item. */
  readonly show?: readonly string[]
}

export const patchTypes: Readonly<Record<string, string>> = {
  apply: 'application/apply-patch+yaml',
  json: 'application/json-patch+json',
  merge: 'application/merge-patch+json',
  strategic: 'application/strategic-merge-patch+json',
}

/**
 * Returns the outcome of each step, keyed as in `outcome-file.ts`. Each scenario runs in a namespace
 * named after it.
 */
export async function requestOutcomes(send: SendRequest): Promise<ReadonlyMap<string, string>> {
  const text = readFileSync('test/upstream/requests.yaml', 'utf8')
  const scenarios = trusted<Record<string, Record<string, Step>>>(parse(text, { merge: true }))
  const outcomes = new Map<string, string>()
  for (const [scenario, steps] of Object.entries(scenarios)) {
    await send('POST', '/api/v1/namespaces', { metadata: { name: scenario } })
    for (const [name, step] of Object.entries(steps)) {
      const [verb = '', path = ''] = step.send.replace('~', `namespaces/${scenario}`).split(' ')
      const type = patchTypes[verb]
      const headers = { 'content-type': type ?? 'application/json', 'user-agent': 'test', ...step.headers }
      const reply = await send(type ? 'PATCH' : verb, path, step.body, headers)
      outcomes.set(`${scenario}: ${name} = ${verb}`, outcomeOf(step, reply))
    }
  }
  return outcomes
}

function outcomeOf({ show = [] }: Step, { status, body, warnings }: ServerReply): string {
  const shown = show.map((path) => `${path}=${shownAt(body, path.split('.'))}`)
  return [status, ...shown, ...warnings.map((text) => `! ${text}`)].join(' | ')
}

/** Sorts items, because the order of field managers depends on their timestamps. */
function shownAt(value: unknown, [step, ...rest]: readonly string[]): string {
  if (step === undefined) return canonicalJson(value)
  if (!isArray(value)) return shownAt(fieldOf(value, step), rest)
  if (step !== '*') return shownAt(value[Number(step)], rest)
  return value
    .map((item) => shownAt(item, rest))
    .sort()
    .join(' ')
}
