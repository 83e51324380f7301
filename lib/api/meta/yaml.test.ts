import * as fc from 'fast-check'
import t from 'tap'
import { stringifyJson } from './json-text.ts'
import { formatYaml, parseYaml, parseYamlDocuments } from './yaml.ts'

const asJson = (text: string): string => stringifyJson(parseYaml(text, 20).value)

void t.test('scalars have the types that Kubernetes gives them', async (t) => {
  for (const text of ['.', 'e5', '123e456', '22:30', '1:2.5', '2025-01-01', '0x', '_1', '1.2.3', 'yEs', '='])
    t.equal(asJson(`a: ${text}`), `{"a":"${text}"}`)
  t.equal(
    asJson('[0o644, 0644, 089, 0x1F, -0b11, 1_000, 1e3, .5, +1.]'),
    '[420,420,89,31,-3,1000,1000,0.5,1]',
  )
  t.equal(asJson('[y, Off, ~, "1", !!str 1, !!int "1", !!binary aGk=]'), '[true,false,null,"1","1",1,"hi"]')
  t.equal(asJson('a: 9007199254740993\n1: b\non:'), '{"1":"b","a":9007199254740993,"true":null}')
  for (const text of [
    'a: .inf',
    'a: .nan',
    'a: !!int x',
    'a: !!binary "*"',
    '[a]: b',
    '~: b',
    'a: *b',
    'a: &a [*a]',
  ])
    t.throws(() => asJson(text), { name: 'YamlError' }, text)
})

void t.test('syntax that Go tolerates is accepted', async (t) => {
  t.equal(asJson('a:\n  b: [\n1,\n{c:\nd}\n]\n  e: f'), '{"a":{"b":[1,{"c":"d"}],"e":"f"}}')
  t.equal(asJson('a:\n  b: "x\nz"# c\n  c: |\n    d\n'), '{"a":{"b":"x z","c":"d\\n"}}')
  for (const text of [
    'a: 1\rb: 2\r',
    '\ufeffa: 1\r\nb: 2',
    '---\na: 1\nb: 2\n---\n# end\n',
    '%YAML 1.1\n---\na: 1\nb: 2',
  ])
    t.equal(asJson(text), '{"a":1,"b":2}')
  t.throws(() => asJson('a: [\nb: c'), /line 2/)
})

void t.test('a second document is never dropped silently', async (t) => {
  t.throws(() => asJson('a: 1\n---\nb: 2'), /expected one document/)
  t.match([...parseYamlDocuments('a: 1\n---\n---\nb: 2', 20)], [{ value: { a: 1 } }, { value: { b: 2 } }])
})

void t.test('aliases and merges expand, within a bound', async (t) => {
  t.equal(asJson('{a: 0, <<: [{a: 1, b: 1}, {a: 2, c: 2}], b: 3}'), '{"a":1,"c":2,"b":3}')
  t.same(
    parseYaml(`[&a {b: c}${', *a'.repeat(150)}]`, 20).value,
    Array.from({ length: 151 }, () => ({ b: 'c' })),
  )
  const levels = Array.from({ length: 12 }, (_, i) => `- &a${i + 1} [${`*a${i},`.repeat(9)}]`)
  t.throws(() => asJson(['- &a0 x', ...levels].join('\n')), /excessive aliasing/)
})

void t.test('a string that looks like another type survives a round trip', async (t) => {
  const text = fc.string({ unit: fc.constantFrom(...'0018oxXbe_.:+-yN~'.split('')), maxLength: 5 })
  const survives = (value: string) =>
    asJson(formatYaml({ [value]: value })) === JSON.stringify({ [value]: value })
  await t.resolves(fc.assert(fc.property(text, survives), { seed: 1, numRuns: 1000 }))
})
