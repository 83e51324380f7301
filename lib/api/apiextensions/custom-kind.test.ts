import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { KubeObject } from '../kind.ts'
import { decodeValue } from '../meta/codec.ts'
import { trusted } from '../meta/json.ts'
import type { CustomResourceDefinition } from '../types.ts'
import { customKind } from './custom-kind.ts'
import type { CrdSchema } from './json-schema.ts'

/** Builds a kind whose `spec` has this schema. */
function kindOf(spec: CrdSchema, version: Readonly<Record<string, unknown>> = {}) {
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec, status: { type: 'object' } } } }
  const definition = trusted<CustomResourceDefinition>({
    metadata: { name: 'things.example.test' },
    spec: {
      group: 'example.test',
      scope: 'Namespaced',
      names: { plural: 'things', kind: 'Thing' },
      versions: [{ name: 'v1', served: true, storage: true, schema, ...version }],
    },
  })
  const [first] = definition.spec.versions
  if (!first) throw new Error('no version')
  return customKind(definition, first, { isTerminating: false })
}

function thing(spec: unknown): KubeObject {
  return { apiVersion: 'example.test/v1', kind: 'Thing', metadata: { name: 'a' }, spec }
}

function pruned(schema: CrdSchema, spec: unknown): unknown {
  return decodeValue(thing(spec), kindOf(schema)).object['spec']
}

function problemsOf(schema: CrdSchema, spec: unknown): readonly string[] {
  return kindOf(schema)
    .validate(thing(spec), defaultFeatures)
    .map(({ field, message }) => `${field}: ${message}`)
}

void t.test('unknown fields are pruned unless the schema preserves them', (t) => {
  const schema: CrdSchema = {
    type: 'object',
    properties: {
      known: { type: 'string' },
      free: {
        type: 'object',
        'x-kubernetes-preserve-unknown-fields': true,
        properties: { in: { type: 'object' } },
      },
      map: {
        type: 'object',
        additionalProperties: { type: 'object', properties: { a: { type: 'string' } } },
      },
      list: { type: 'array', items: { type: 'object', properties: { a: { type: 'string' } } } },
      pod: {
        type: 'object',
        'x-kubernetes-embedded-resource': true,
        properties: { spec: { type: 'object' } },
      },
    },
  }
  const spec = {
    known: 'x',
    typo: 1,
    free: { any: { thing: 1 }, in: { typo: 1 } },
    map: { one: { a: 'x', typo: 1 } },
    list: [{ a: 'x', typo: 1 }],
    pod: { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec: {}, typo: 1 },
  }
  t.same(pruned(schema, spec), {
    known: 'x',
    free: { any: { thing: 1 }, in: {} },
    map: { one: { a: 'x' } },
    list: [{ a: 'x' }],
    pod: { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec: {} },
  })
  t.end()
})

void t.test('defaults apply to missing fields, to non-nullable nulls and inside other defaults', (t) => {
  const schema: CrdSchema = {
    type: 'object',
    properties: {
      mode: { type: 'string', default: 'fast' },
      nested: { type: 'object', default: {}, properties: { depth: { type: 'integer', default: 2 } } },
      maybe: { type: 'string', nullable: true, default: 'x' },
      plain: { type: 'string' },
    },
  }
  t.same(pruned(schema, {}), { mode: 'fast', nested: { depth: 2 }, maybe: 'x' })
  t.same(pruned(schema, { mode: null, maybe: null, plain: null }), {
    mode: 'fast',
    nested: { depth: 2 },
    maybe: null,
  })
  const kind = kindOf(schema)
  const once = kind.setDefaults(thing({}))
  t.equal(kind.setDefaults(once), once, 'an object that needs no pruning or defaulting keeps its identity')
  t.end()
})

void t.test('every schema keyword is validated, with the same message as in Kubernetes', (t) => {
  const check = (property: CrdSchema, value: unknown) =>
    problemsOf({ type: 'object', properties: { f: property } }, { f: value })
  t.same(check({ type: 'integer' }, 'x'), [
    'spec.f: Invalid value: "string": spec.f in body must be of type integer: "string"',
  ])
  t.same(check({ type: 'integer' }, 1.5), [
    'spec.f: Invalid value: "number": spec.f in body must be of type integer: "number"',
  ])
  t.same(check({ type: 'number' }, 1), [])
  t.same(check({ type: 'integer', minimum: 3 }, 2), [
    'spec.f: Invalid value: 2: spec.f in body should be greater than or equal to 3',
  ])
  t.same(check({ type: 'integer', maximum: 3, exclusiveMaximum: true }, 3), [
    'spec.f: Invalid value: 3: spec.f in body should be less than 3',
  ])
  t.same(check({ type: 'number', multipleOf: 0.1 }, 0.3), [])
  t.same(check({ type: 'integer', multipleOf: 2 }, 3), [
    'spec.f: Invalid value: 3: spec.f in body should be a multiple of 2',
  ])
  t.same(check({ type: 'string', maxLength: 1 }, 'ab'), ['spec.f: Too long: may not be more than 1 byte'])
  t.same(check({ type: 'string', minLength: 2 }, 'a'), [
    'spec.f: Invalid value: "a": spec.f in body should be at least 2 chars long',
  ])
  t.same(check({ type: 'string', pattern: '^(?i)a+$' }, 'AAB'), [
    `spec.f: Invalid value: "AAB": spec.f in body should match '^(?i)a+$'`,
  ])
  t.same(check({ type: 'string', enum: ['a', 'b'] }, 'c'), [
    'spec.f: Unsupported value: "c": supported values: "a", "b"',
  ])
  t.same(check({ type: 'array', maxItems: 1, items: { type: 'string' } }, ['a', 'b']), [
    'spec.f: Too many: 2: must have at most 1 item',
  ])
  t.same(check({ type: 'object', required: ['x'], properties: { x: { type: 'string' } } }, {}), [
    'spec.f.x: Required value',
  ])
  t.same(check({ 'x-kubernetes-int-or-string': true }, '50%'), [])
  t.same(check({ 'x-kubernetes-int-or-string': true }, true), [
    'spec.f: Invalid value: "boolean": spec.f in body must be of type integer,string: "boolean"',
  ])
  t.end()
})

void t.test('errors are reported for the closest matching alternative', (t) => {
  const schema: CrdSchema = {
    type: 'object',
    properties: { a: { type: 'string' }, b: { type: 'string' } },
    oneOf: [{ required: ['a'] }, { required: ['b'] }],
  }
  t.same(problemsOf(schema, { a: 'x' }), [])
  t.same(problemsOf(schema, { a: 'x', b: 'y' }), [
    '<nil>: Invalid value: "": "spec" must validate one and only one schema (oneOf). Found 2 valid alternatives',
  ])
  t.match(problemsOf(schema, {}), [/Found none valid/, 'spec.a: Required value'])
  t.end()
})

void t.test('known formats are validated and unknown formats are ignored', (t) => {
  const check = (format: string, text: string) =>
    problemsOf({ type: 'object', properties: { f: { type: 'string', format } } }, { f: text }).length === 0
  const good = [
    ['date-time', '2026-01-02T03:04:05Z'],
    ['date', '2026-02-28'],
    ['duration', '1h30m'],
    ['ipv4', '10.0.0.1'],
    ['ipv6', 'fe80::1'],
    ['cidr', '10.0.0.0/8'],
    ['email', 'a@example.test'],
    ['uri', 'https://example.test/a?b=c'],
    ['hostname', 'a.example.test'],
    ['uuid', '6ba7b810-9dad-11d1-80b4-00c04fd430c8'],
    ['byte', 'aGk='],
    ['int-or-nothing', 'whatever'],
  ]
  const bad = [
    ['date-time', 'yesterday'],
    ['date', '2026-02-30'],
    ['duration', '1 fortnight'],
    ['ipv4', '10.0.0.256'],
    ['ipv6', '10.0.0.1'],
    ['cidr', '10.0.0.0/33'],
    ['email', 'nobody'],
    ['uri', 'example test'],
    ['hostname', '-a'],
    ['uuid', 'x'],
  ]
  for (const [format = '', text = ''] of good) t.ok(check(format, text), `${format} ${text}`)
  for (const [format = '', text = ''] of bad) t.notOk(check(format, text), `no ${format}: ${text}`)
  t.end()
})

void t.test('duplicate set items, duplicate map keys and incomplete embedded resources are rejected', (t) => {
  const keyed: CrdSchema = {
    type: 'array',
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['name'],
    items: { type: 'object', properties: { name: { type: 'string' } } },
  }
  const schema: CrdSchema = {
    type: 'object',
    properties: {
      keyed,
      set: { type: 'array', 'x-kubernetes-list-type': 'set', items: { type: 'string' } },
      resource: {
        type: 'object',
        'x-kubernetes-embedded-resource': true,
        'x-kubernetes-preserve-unknown-fields': true,
      },
    },
  }
  t.same(problemsOf(schema, { set: ['a', 'a'], keyed: [{ name: 'x' }, { name: 'x' }] }), [
    'spec.set[1]: Duplicate value: "a"',
    'spec.keyed[1]: Duplicate value: {"name":"x"}',
  ])
  t.same(problemsOf(schema, { resource: { kind: 'Pod' } }), ['spec.resource.apiVersion: Required value'])
  t.end()
})

void t.test(
  'rules support self, oldSelf and custom messages, and transition rules need an old value',
  (t) => {
    const rules = [
      { rule: 'self.min <= self.max', messageExpression: '"min is " + string(self.min)', fieldPath: '.min' },
      { rule: 'self.min >= oldSelf.min', message: 'min only grows', reason: 'FieldValueForbidden' },
    ]
    const schema: CrdSchema = {
      type: 'object',
      required: ['min', 'max'],
      properties: { min: { type: 'integer' }, max: { type: 'integer' } },
      'x-kubernetes-validations': rules,
    }
    t.same(problemsOf(schema, { min: 1, max: 2 }), [])
    t.same(problemsOf(schema, { min: 3, max: 2 }), ['spec.min: Invalid value: "object": min is 3'])
    const kind = kindOf(schema)
    const update = (next: unknown, previous: unknown) =>
      kind
        .validateUpdate(thing(next), thing(previous), defaultFeatures)
        .map(({ field, message }) => `${field}: ${message}`)
    t.same(update({ min: 1, max: 5 }, { min: 2, max: 5 }), ['spec: Forbidden: min only grows'])
    t.same(update({ min: 3, max: 2 }, { min: 3, max: 2 }), [], 'unchanged values are not rejected')
    t.match(problemsOf(schema, { min: 'x', max: 2 }), [
      /must be of type integer/,
      /some validation rules were not checked/,
    ])
    t.end()
  },
)

void t.test('ratcheting rejects only the invalid values that an update changes', (t) => {
  const kind = kindOf({
    type: 'object',
    properties: { old: { type: 'integer', maximum: 1 }, next: { type: 'string' } },
  })
  t.same(kind.validateUpdate(thing({ old: 5, next: 'b' }), thing({ old: 5, next: 'a' }), defaultFeatures), [])
  t.equal(kind.validateUpdate(thing({ old: 6 }), thing({ old: 5 }), defaultFeatures).length, 1)
  t.end()
})

void t.test('printer columns evaluate their JSONPath', (t) => {
  const kind = kindOf(
    { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
    {
      additionalPrinterColumns: [
        { name: 'Ready', type: 'string', jsonPath: '.spec.conditions[?(@.type=="Ready")].status' },
        { name: 'Label', type: 'string', jsonPath: '.metadata.labels.app\\.kubernetes\\.io/name' },
        { name: 'First', type: 'integer', jsonPath: '.spec.ports[0]' },
        { name: 'Since', type: 'date', jsonPath: '.spec.since', priority: 1 },
        { name: 'None', type: 'string', jsonPath: '.spec.none' },
      ],
    },
  )
  const object: KubeObject = {
    ...thing({
      conditions: [
        { type: 'Other', status: 'x' },
        { type: 'Ready', status: 'True' },
      ],
      ports: [80, 90],
      since: '1970-01-01T00:00:00Z',
    }),
    metadata: { name: 'a', labels: { 'app.kubernetes.io/name': 'web' } },
  }
  t.same(
    kind.columns.map((column) => column.cell(object, 60_000)),
    ['a', 'True', 'web', 80, '60s', null],
  )
  t.end()
})
