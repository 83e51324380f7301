import t from 'tap'
import { defaultFeatures } from '../features.ts'
import { schemaLimits } from '../cel/schema-extent.ts'
import type { FieldErrors } from '../meta/field-checks.ts'
import type { CrdSchema } from './json-schema.ts'
import { compiledRules } from './rules.ts'
import { schemaProblems } from './schema-validation.ts'

const text: CrdSchema = { type: 'string', maxLength: 100 }
const self: CrdSchema = {
  type: 'object',
  properties: {
    n: { type: 'integer' },
    text,
    namespace: text,
    free: { type: 'string' },
    mode: { type: 'string', enum: ['on', 'off'] },
    port: { 'x-kubernetes-int-or-string': true },
    ttl: { type: 'string', format: 'duration' },
    texts: { type: 'array', maxItems: 10, items: text },
    labels: { type: 'object', maxProperties: 8, additionalProperties: text },
    refs: { type: 'array', items: { type: 'object', required: ['name'], properties: { name: text } } },
  },
}

/** The estimates of kube-apiserver 1.33.4, derived from the factors in its error messages. */
const costs: readonly (readonly [rule: string, cost: number])[] = [
  ['self.n > 1', 3],
  ['self.n == 1', 2],
  ['has(self.text) ? self.n < 3 : !has(self.n)', 4],
  ['self.text == self.free', 44],
  ["self.namespace != ''", 2],
  ["self.mode in ['on', 'off']", 14],
  ["self.free.matches('^[a-z]+$')", 629148],
  ['self.text.contains(self.text)', 1604],
  ["self.free.startsWith('abc')", 3],
  ['(self.text + self.mode).lowerAscii() == self.free', 129],
  ["self.texts.all(t, t.matches('^a'))", 453],
  ['self.texts.exists(t, t == self.text)', 473],
  ['self.texts.all(a, self.texts.exists_one(b, a == b))', 4473],
  ["self.texts.filter(t, t != '').size() < 2", 155],
  ["self.texts.map(t, t + 'a').size() < 2", 555],
  ["self.texts.filter(t, t != '').all(t, t.matches('^a'))", 204],
  ["self.texts.map(t, t).all(t, t.matches('^a'))", 194],
  ['self.texts.all(i, t, i < 5 && t == self.text)', 483],
  ["self.labels.all(k, k.matches('^a') && self.labels[k].matches('^b'))", 403],
  ["self.texts[0].matches('^a')", 44],
  ["self.refs.all(r, r.name != '')", 1209893],
  ['self.texts.isSorted()', 412],
  ["self.texts.join(',') == self.free", 806],
  ["self.text.split('/').all(p, p.matches('^a'))", 2083],
  ["self.free.split('/', 2)[0].size() < 5", 629151],
  ["self.text.replace('a', 'bb') == self.free", 164],
  ["sets.contains(self.texts, ['a'])", 23],
  ['isIP(self.free) || isCIDR(self.free)', 629150],
  ['isURL(self.free)', 3],
  ['quantity(self.text).isInteger()', 43],
  ["self.ttl > duration('1s')", 4],
  ["type(self.port) == string ? self.port.matches('^a') : self.port > 0", 314579],
  ["self.?text.orValue('') == 'a'", 4],
  ["self.text.indexOf('a') > 0", 43],
  ['self.text in self.labels', 5],
  ["self.texts == self.texts + ['a']", 16],
  ["['a', 'b'].all(t, !self.text.contains(t))", 25],
  ["self.text.substring(1).trim() != self.text.find('a+')", 165],
  ["'%s'.format([self.text]) != ''", 13],
]

function problemsOf(items: CrdSchema, bounds: CrdSchema): FieldErrors {
  const steps = schemaProblems(
    { type: 'object', properties: { list: { type: 'array', items, ...bounds } } },
    'schema',
    false,
    defaultFeatures,
  )
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

void t.test('rule cost estimates match upstream', async (t) => {
  const estimate = (rule: string) =>
    compiledRules({ ...self, 'x-kubernetes-validations': [{ rule }] }, false)[0]?.program?.estimateCost(
      schemaLimits(self, false, { minor: 33, isLenient: false }),
      { isLenient: false },
    )
  t.same(
    costs.map(([rule]) => [rule, estimate(rule)]),
    costs,
  )
})

void t.test('rule cost is multiplied by the maximum list size and summed over the schema', async (t) => {
  const ruled = (count: number): CrdSchema => ({
    ...text,
    'x-kubernetes-validations': Array.from({ length: count }, () => ({ rule: "self.matches('^a')" })),
  })
  t.match(problemsOf(ruled(1), {}), [{ message: /estimated rule cost exceeds budget by factor of 4.4x/ }])
  t.same(problemsOf(ruled(1), { maxItems: 200_000 }), [])
  t.match(problemsOf(ruled(12), { maxItems: 200_000 }).at(-1), {
    field: 'schema',
    message: /cost total .* 1.008000x/,
  })
})

void t.test('a cost that only an unknown size or a list function causes is tolerable', async (t) => {
  const ruled = (rule: string): CrdSchema => ({
    type: 'array',
    items: { type: 'integer' },
    'x-kubernetes-validations': [{ rule }],
  })
  const toleranceOf = (rule: string) => problemsOf(ruled(rule), { maxItems: 1 })[0]?.isTolerable
  t.equal(toleranceOf('self.distinct() == self'), true)
  t.equal(toleranceOf("('a' + string(self[0])).size() > 1"), true)
  t.equal(toleranceOf('self.all(a, self.all(b, a == b))'), false)
  t.equal(toleranceOf('self.all(a, a > 0)'), undefined)
})
