import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../platform/testing/runs.ts'
import { fieldSelectorProblem, matchesFields, parseFieldSelector } from './field-selector.ts'
import {
  SelectorError,
  everything,
  formatLabelSelector,
  formatSelector,
  isEverything,
  labelSelectorFrom,
  matchesLabels,
  parseLabelSelector,
  selectorFromLabels,
} from './selector.ts'

void t.test('each operator matches the expected labels', (t) => {
  const labels = { app: 'web', tier: 'front', size: '10', empty: '' }
  const yes = [
    '',
    'app=web',
    'app==web',
    'app!=db',
    'app in (web, db)',
    'app notin (db)',
    'app',
    '!gone',
    'size>9',
    'size<11',
    'gone!=x',
    'gone notin (x)',
    'empty=',
    'app=web,tier=front',
    ' app = web , tier ',
    'empty in ()',
  ]
  const no = [
    'app=db',
    'app!=web',
    'app in (db)',
    'app notin (web,db)',
    '!app',
    'gone',
    'size>10',
    'size<10',
    'app>1',
    'gone=',
    'app=web,tier=back',
  ]
  for (const text of yes) t.ok(matchesLabels(parseLabelSelector(text), labels), text)
  for (const text of no) t.notOk(matchesLabels(parseLabelSelector(text), labels), text)
  t.end()
})

void t.test('invalid selectors are rejected', (t) => {
  for (const text of [
    '=x',
    'a=b=c',
    'a in b',
    'a in (b',
    'a,',
    ',a',
    'a b',
    '!',
    'a>x',
    'a=b!',
    'in (a)',
    '-a=b',
    'a=-b-',
  ]) {
    t.throws(() => parseLabelSelector(text), SelectorError, text)
  }
  t.end()
})

void t.test('a missing LabelSelector selects nothing, an empty one everything', (t) => {
  t.notOk(matchesLabels(labelSelectorFrom(undefined), { a: 'b' }))
  t.ok(matchesLabels(labelSelectorFrom({}), { a: 'b' }))
  t.ok(isEverything(everything))
  t.notOk(isEverything(labelSelectorFrom(undefined)))
  t.end()
})

void t.test('a LabelSelector prints as kubectl shows it', (t) => {
  t.equal(formatLabelSelector({ matchLabels: { b: '2', a: '1' } }), 'a=1,b=2')
  t.equal(
    formatLabelSelector({ matchExpressions: [{ key: 'a', operator: 'In', values: ['y', 'x'] }] }),
    'a in (x,y)',
  )
  t.equal(formatLabelSelector({ matchExpressions: [{ key: 'a', operator: 'DoesNotExist' }] }), '!a')
  t.equal(formatLabelSelector({}), '<none>')
  t.equal(formatLabelSelector({ matchExpressions: [{ key: 'a', operator: 'Like' }] }), '<error>')
  t.end()
})

const key = fc.constantFrom('a', 'b', 'x.io/c')
const value = fc.constantFrom('1', '2', 'v')
const requirement = fc.oneof(
  fc.tuple(key, fc.constantFrom('=', '!='), value).map((parts) => parts.join('')),
  fc
    .tuple(key, fc.constantFrom('in', 'notin'), fc.array(value, { minLength: 1 }))
    .map(([k, o, v]) => `${k} ${o} (${v.join(',')})`),
  key,
  key.map((k) => `!${k}`),
)
const selectorText = fc.array(requirement, { maxLength: 4 }).map((parts) => parts.join(','))
const labels = fc.dictionary(key, value)

void t.test('formatting and parsing a selector preserves its meaning', async (t) => {
  await fc.assert(
    fc.property(selectorText, labels, (text, given) => {
      const selector = parseLabelSelector(text)
      const again = parseLabelSelector(formatSelector(selector))
      return (
        matchesLabels(selector, given) === matchesLabels(again, given) &&
        formatSelector(again) === formatSelector(selector)
      )
    }),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

void t.test('a selector built from labels matches those labels and any superset', async (t) => {
  await fc.assert(
    fc.property(labels, labels, (own, more) => matchesLabels(selectorFromLabels(own), { ...more, ...own })),
    { numRuns: runs(100) },
  )
  t.pass('the property holds')
})

void t.test('field selectors compare strings and support escapes', (t) => {
  const fields = new Map([
    ['status.phase', 'Running'],
    ['metadata.name', 'a,b=c'],
  ])
  const matches = (text: string) =>
    matchesFields(parseFieldSelector(text), (field) => fields.get(field) ?? '')
  t.ok(matches('status.phase=Running'))
  t.ok(matches('status.phase==Running,status.phase!=Failed'))
  t.notOk(matches('status.phase!=Running'))
  t.ok(matches('metadata.name=a\\,b\\=c'))
  t.ok(matches('spec.nodeName='))
  t.throws(() => parseFieldSelector('nonsense'), SelectorError)
  t.throws(() => parseFieldSelector('a=b\\x'), SelectorError)
  t.end()
})

void t.test('an unsupported field is rejected with the same message as upstream', (t) => {
  const pods = { namespaced: true, selectableFields: { 'status.phase': () => '' } }
  const nodes = { namespaced: false, selectableFields: {} }
  t.equal(fieldSelectorProblem(pods, parseFieldSelector('status.phase=x,metadata.namespace=y')), undefined)
  t.equal(fieldSelectorProblem(pods, parseFieldSelector('spec.foo=x')), 'field label not supported: spec.foo')
  t.equal(
    fieldSelectorProblem(nodes, parseFieldSelector('spec.foo=x')),
    '"spec.foo" is not a known field selector: only "metadata.name", "metadata.namespace"',
  )
  t.ok(fieldSelectorProblem(nodes, parseFieldSelector('metadata.namespace=x')))
  t.end()
})

void t.test('the name of a member of Object.prototype is no operator', (t) => {
  for (const operator of ['constructor', 'toString', '__proto__']) {
    t.throws(() => parseLabelSelector(`app ${operator} (web)`), SelectorError)
    t.throws(() => labelSelectorFrom({ matchExpressions: [{ key: 'app', operator }] }), SelectorError)
  }
  t.end()
})
