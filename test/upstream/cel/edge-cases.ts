/**
 * Expressions that every recording begins with: everyday ones that Skedia once got wrong, and the cost limit.
 */
import type { CrdSchema } from '../../../lib/api/apiextensions/json-schema.ts'
import { specificationDeviations } from '../../../lib/api/cel/deviations.fixture.ts'
import type { RuleSubject } from './subjects.ts'

const name: CrdSchema = { type: 'string', maxLength: 63 }
const numbers: CrdSchema = { type: 'array', maxItems: 2300, items: { type: 'integer' } }
const labels: CrdSchema = { type: 'object', maxProperties: 8, additionalProperties: name }
const item: CrdSchema = { type: 'object', properties: { name, numbers, labels } }
const itemValue = { name: 'a', numbers: [2, 1, 2], labels: { a: 'b' } }

export const edgeSubject: RuleSubject = {
  schema: {
    type: 'object',
    properties: { name, numbers, item, other: item, items: { type: 'array', maxItems: 10, items: item } },
  },
  value: {
    name: 'https://a.example',
    numbers: [2, 1, 2],
    item: itemValue,
    other: itemValue,
    items: [itemValue],
  },
}

export const edgeCases: readonly string[] = [
  "url('https://example.com/a/../b').getEscapedPath()",
  "url('https://Example.com/').getHostname()",
  "isURL('https://example.com/my file')",
  "url(self.name).getHost().matches('^a+')",
  "quantity('1.5Gi').asInteger()",
  "quantity('2000m').isInteger()",
  "quantity('2Gi').add(quantity('1k')).asInteger()",
  "'a/'.indexOf('/', 2)",
  "[duration('1s')].filter(x, false).sum()",
  '[1.5].filter(x, x > 2.0).sum() + 1.0',
  "'must be below 5, not ' + string(self.numbers[0])",
  'string(1000000.0)',
  "'%.2f'.format([1234567.891])",
  "['😀', '\uffee'].sort()",
  'dyn([dyn(1), dyn(0.5)]).sort()',
  '[[1]].flatten(-1)',
  'optional.of(1).orValue(1 / 0)',
  'type(self.name) in [int, string]',
  'self.item == self.other',
  'self.numbers.distinct().size() == self.numbers.size()',
  'lists.range(self.numbers.size()).all(i, self.numbers[i] >= 0)',
  'self.items.all(x, !format.dns1123Label().validate(x.name).hasValue())',
  'self.items.all(x, x.numbers.all(n, n != x.name.size()))',
  "self.item.labels.all(k, v, k.matches('^a+$'))",
  'has(dyn(self.name).a) || has(dyn(null).a)',
  '[[1]].flatten(-9223372036854775808)',
  '[[1]].flatten(-5).size() > 0 || true',
  "[['b'], ['a']].flatten().sort()",
  "[[1]].flatten() == ['a']",
  'dyn([2, 1]).sort().sortBy(x, 1).sort()',
  'dyn([2, 1]).sort().sortBy(x, x).sort()',
  "dyn(['b', 'a']).reverse().indexOf('a')",
  "dyn(['b', 'a']).distinct().sortBy(x, x)",
  "dyn(['b', 'a']).distinct().sort() == ['a']",
  "dyn(b'a') in {'a': 1}.transformMap(k, v, false, v)",
  "matches('(', 'a')",
  'self.numbers[dyn(0.0)]',
  'self.numbers[dyn(0u)]',
  '[2, 1][dyn(0.0)]',
  "string(quantity('1').sub(-9223372036854775808).asApproximateFloat())",
  "string(quantity('-0Pi').sub(1000000).asApproximateFloat())",
  '[[[1], [1], [1], [1], [1]].flatten(-3)]',
  "cidr('10.0.0.1/128').containsIP(dyn(ip(self.name))) || true",
  "format.dns1123LabelPrefix().validate('-').hasValue()",
  "format.dns1123LabelPrefix().validate('a_-').hasValue()",
  "[dyn(['a']).max()].map(v, string(v))[0]",
  "[dyn(['a']).min()].map(v, string(v))[0]",
  '[[].max()].map(v, string(v))[0]',
  // On both sides of the cost limit.
  ...[
    'lists.range(706).sort()',
    'lists.range(707).sort()',
    'lists.range(706).distinct()',
    'lists.range(707).distinct()',
  ].map((list) => `${list}.size()`),
  ...[999_900, 1_000_000].map((count) => `lists.range(${count}).size()`),
  ...[406, 407].map(
    (count) => `lists.range(${count}).all(a, lists.range(${count}).all(b, a == 0 || true)) || true`,
  ),
  ...[999, 1000].map((count) => `sets.contains(lists.range(${count}), lists.range(${count - 2}))`),
  ...specificationDeviations.map((expression) => expression.replace('str_var', '"<%.6e>"')),
]
