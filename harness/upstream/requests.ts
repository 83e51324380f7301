/** Plays `requests.yaml`: requests in order, about verbs and options instead of one kind's fields. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { canonicalJson, fieldOf, isArray, trusted } from '../../api/meta/json.ts'
import type { Reply, Send } from './trials.ts'

interface Step {
  /** A method or a type of patch, and a path in which `~` is the namespace: `merge /api/v1/~/pods/a`. */
  readonly send: string
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
  /** Dotted paths into the answer that are compared; `*` is every item. */
  readonly show?: readonly string[]
}

export const patchTypes: Readonly<Record<string, string>> = {
  apply: 'application/apply-patch+yaml',
  json: 'application/json-patch+json',
  merge: 'application/merge-patch+json',
  strategic: 'application/strategic-merge-patch+json',
}

/** The outcome of each step, keyed as `answers.ts` keeps them. Each story has a namespace of its name. */
export async function requestOutcomes(send: Send): Promise<ReadonlyMap<string, string>> {
  const text = readFileSync('harness/upstream/requests.yaml', 'utf8')
  const stories = trusted<Record<string, Record<string, Step>>>(parse(text, { merge: true }))
  const outcomes = new Map<string, string>()
  for (const [story, steps] of Object.entries(stories)) {
    await send('POST', '/api/v1/namespaces', { metadata: { name: story } })
    for (const [name, step] of Object.entries(steps)) {
      const [verb = '', path = ''] = step.send.replace('~', `namespaces/${story}`).split(' ')
      const type = patchTypes[verb]
      const headers = { 'content-type': type ?? 'application/json', 'user-agent': 'test', ...step.headers }
      const reply = await send(type ? 'PATCH' : verb, path, step.body, headers)
      outcomes.set(`${story}: ${name} = ${verb}`, outcomeOf(step, reply))
    }
  }
  return outcomes
}

function outcomeOf({ show = [] }: Step, { status, body, warnings }: Reply): string {
  const shown = show.map((path) => `${path}=${shownAt(body, path.split('.'))}`)
  return [status, ...shown, ...warnings.map((text) => `! ${text}`)].join(' | ')
}

/** Items are sorted: the order of field managers depends on the second in which they wrote. */
function shownAt(value: unknown, [step, ...rest]: readonly string[]): string {
  if (step === undefined) return canonicalJson(value)
  if (!isArray(value)) return shownAt(fieldOf(value, step), rest)
  if (step !== '*') return shownAt(value[Number(step)], rest)
  return value
    .map((item) => shownAt(item, rest))
    .sort()
    .join(' ')
}
