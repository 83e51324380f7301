/**
 * Validates the fields of a saved run that its verdict depends on. Other fields are accepted, because later
 * releases add some.
 */
import { itemsIn, propertiesOf } from '../../lib/platform/narrowing.ts'
import { shortText } from '../history/model-operation.ts'

/** Returns the path of the first wrong field, followed by what is wrong with it. */
export type Shape = (value: unknown) => string | undefined

const when =
  (wanted: string, holds: (value: unknown) => boolean): Shape =>
  (value) =>
    holds(value) ? undefined : ` must be ${wanted}, found ${shortText(value)}`
const text = when('a string', (value) => typeof value === 'string')
const number = when('a number', Number.isFinite)
const flag = when('true or false', (value) => typeof value === 'boolean')
const object = when(
  'an object',
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
)
const list = when('a list', Array.isArray)
const oneOf = (...names: readonly unknown[]): Shape =>
  when(`one of ${names.join(', ')}`, (value) => names.includes(value))
const optional =
  (shape: Shape): Shape =>
  (value) =>
    value === undefined ? undefined : shape(value)

function firstProblem(
  parent: unknown,
  children: readonly (readonly [string | number, Shape])[],
): string | undefined {
  for (const [name, shape] of children) {
    const problem = shape(propertiesOf(parent)[name])
    if (problem) return `.${name}${problem}`
  }
  return undefined
}

const fields =
  (shapes: Readonly<Record<string, Shape>>): Shape =>
  (value) =>
    object(value) ?? firstProblem(value, Object.entries(shapes))
const listOf =
  (shape: Shape): Shape =>
  (value) =>
    list(value) ??
    firstProblem(
      value,
      itemsIn(value).map((_, index) => [index, shape]),
    )

function byType(variants: Readonly<Record<string, Readonly<Record<string, Shape>>>>): Shape {
  const typed = fields({ type: oneOf(...Object.keys(variants)) })
  return (value) => typed(value) ?? fields(variants[String(propertiesOf(value).type)] ?? {})(value)
}

const keys = { key: text, isPrefix: optional(flag) }
const lease = optional(text)
const entry = fields({
  key: text,
  value: text,
  createRevision: number,
  modRevision: number,
  version: number,
  lease,
})
const guard: Shape = (value) =>
  fields('value' in propertiesOf(value) ? { key: text, value: text } : { key: text, modRevision: number })(
    value,
  )
const get = { ...keys, limit: optional(number) }
const steps = listOf(
  byType({ get, put: { key: text, value: text, lease, isBlind: optional(flag) }, delete: keys }),
)
const change = fields({ revision: number, key: text, entry: optional(entry), previous: optional(entry) })

const operationFields = fields({
  id: number,
  client: text,
  callMs: number,
  returnMs: number,
  hint: optional(number),
  request: byType({
    txn: { guards: listOf(guard), success: steps, failure: steps },
    'local-read': { get: byType({ get }), revision: optional(number) },
    grant: { ttlSeconds: number },
    revoke: { lease: text },
    compact: { revision: number },
  }),
  outcome: byType({
    ok: {
      revision: number,
      succeeded: flag,
      results: listOf(listOf(entry)),
      page: optional(fields({ count: number, more: flag })),
      lease,
    },
    failed: { code: text },
    unknown: { code: text },
  }),
})

export const operationShape: Shape = (value) => {
  const { callMs, returnMs, outcome } = propertiesOf(value)
  const isReversed = propertiesOf(outcome).type === 'ok' && Number(returnMs) < Number(callMs)
  return operationFields(value) ?? (isReversed ? '.returnMs must not be before callMs' : undefined)
}

export const watchShape = fields({
  client: text,
  keys: fields(keys),
  startRevision: number,
  deliveries: listOf(fields({ atMs: number, revision: number, changes: listOf(change) })),
  error: optional(fields({ code: text, atMs: number })),
})

export const runShape = fields({
  title: text,
  command: text,
  history: fields({ startRevision: number, isShared: flag, stalls: listOf(text) }),
  checkOptions: fields({
    clockRateMax: optional(number),
    reads: optional(oneOf('linearizable', 'serializable')),
    model: optional(oneOf('set', 'registers', 'own')),
  }),
  requests: optional(object),
  strikes: listOf(fields({ fault: fields({ kind: text }), targets: listOf(text), startMs: number })),
  misses: optional(listOf(fields({ message: text }))),
  untested: optional(listOf(text)),
  samples: listOf(fields({ atMs: number, member: text, role: text })),
  verdict: fields({
    result: oneOf('held', 'violated', 'unknown'),
    violations: listOf(fields({ checker: text, message: text, operations: listOf(number) })),
    doubts: listOf(text),
  }),
})

export const traceShape = fields({
  record: optional(fields({ events: listOf(fields({ type: text, atMs: number })) })),
  calls: optional(
    listOf(fields({ client: text, callMs: number, outcome: oneOf('ok', 'failed', 'unknown'), text })),
  ),
})
