import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { CrdSchema } from './json-schema.ts'
import { schemaProblems } from './schema-validation.ts'

function problemsOf(schema: CrdSchema, hasStatus = false): readonly string[] {
  const steps = schemaProblems(schema, 's', hasStatus, defaultFeatures)
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value.map(({ field, message }) => `${field}: ${message}`)
  }
}

function withSpec(spec: CrdSchema): CrdSchema {
  return { type: 'object', properties: { spec } }
}

void t.test('a structural schema is valid', (t) => {
  const port: CrdSchema = {
    anyOf: [{ type: 'integer' }, { type: 'string' }],
    'x-kubernetes-int-or-string': true,
    pattern: '^[0-9]+$',
  }
  t.same(problemsOf(withSpec({ type: 'object', properties: { port }, oneOf: [{ required: ['port'] }] })), [])
  t.end()
})

void t.test('every field must have a type outside anyOf, oneOf and allOf', (t) => {
  t.same(problemsOf(withSpec({})), [
    's.properties[spec].type: Required value: must not be empty for specified object fields',
  ])
  t.same(problemsOf({ type: 'array', items: { type: 'string' } }), [
    's.type: Invalid value: "array": must be object at the root',
  ])
  t.same(problemsOf(withSpec({ type: 'array', items: {} })), [
    's.properties[spec].items.type: Required value: must not be empty for specified array items',
  ])
  t.same(problemsOf(withSpec({ type: 'object', anyOf: [{ type: 'object' }] })), [
    's.properties[spec].anyOf[0].type: Forbidden: must be empty to be structural',
  ])
  t.same(problemsOf({ type: 'object', anyOf: [{ properties: { x: { minLength: 1 } } }] }), [
    's.properties[x]: Required value: because it is defined in s.anyOf[0].properties[x]',
  ])
  t.end()
})

void t.test('unsupported constructs are rejected with their path', (t) => {
  const at = 's.properties[spec]'
  const cases: readonly (readonly [CrdSchema, string])[] = [
    [{ type: 'null' }, `${at}.type: Forbidden: type cannot be set to null, use nullable as an alternative`],
    [
      { type: 'string', pattern: '(' },
      `${at}.pattern: Invalid value: "(": must be a valid regular expression`,
    ],
    [
      { type: 'string', default: 5 },
      `${at}.default: Invalid value: "integer": ${at}.default in body must be`,
    ],
    [
      { type: 'object', default: { x: 1 } },
      `${at}.default: Invalid value: {"x":1}: must not have unknown fields`,
    ],
    [
      { type: 'array', items: { type: 'object' }, 'x-kubernetes-list-type': 'map' },
      `${at}.x-kubernetes-list-map-keys: Required value: must not be empty if x-kubernetes-list-type is map`,
    ],
    [
      { type: 'object', 'x-kubernetes-validations': [{ rule: 'self.nope' }] },
      `${at}.x-kubernetes-validations[0].rule: Invalid value`,
    ],
    [
      { type: 'array', items: { type: 'string', 'x-kubernetes-validations': [{ rule: 'self == oldSelf' }] } },
      `${at}.items.x-kubernetes-validations[0].rule: Invalid value: "self == oldSelf": oldSelf cannot be used on the uncorrelatable portion of the schema within ${at}`,
    ],
  ]
  for (const [schema, expected] of cases) {
    const found = problemsOf(withSpec(schema))
    t.ok(
      found.some((problem) => problem.startsWith(expected)),
      `${expected}\nfound ${found.join('\n')}`,
    )
  }
  t.end()
})

void t.test('the status subresource restricts the keywords allowed at the root', (t) => {
  t.match(problemsOf({ type: 'object', oneOf: [{ required: ['spec'] }] }, true), [
    /only \[.*are allowed at the root/,
  ])
  t.end()
})
