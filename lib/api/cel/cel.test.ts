/** Tests CEL values, error messages, types and costs against upstream's behaviour. */
import t from 'tap'
import { checkDamagedInput } from '../../platform/testing/damage.ts'
import { CelError, CompileError, CostError } from './errors.ts'
import { CostMeter } from './runtime-cost.ts'
import { displayValue } from './operations.ts'
import { compile } from './program.ts'
import { schemaType } from './schema-type.ts'
import { dyn, int, listOf, mapOf, string } from './types.ts'
import type { CelType } from './types.ts'
import { fromJson } from './values.ts'
import type { CelValue } from './values.ts'
import { authorizerValue, authorizerVariable } from './library/authorizer.ts'

const object = {
  metadata: { name: 'web', labels: { app: 'web', 'a/b': 'c' }, namespace: 'shop' },
  spec: { replicas: 3, ratio: 0.5, ports: [80, 443], image: 'nginx:1.27' },
}

function run(text: string): string {
  const program = compile(text, { variables: new Map([['object', dyn]]) })
  return displayValue(program.evaluate(new Map([['object', fromJson(object)]])))
}

/** Expressions that must evaluate to true. */
const trueExpressions = `
1 + 2 * 3 == 7
[1, 2].first().value() == 1 && [1, 2].last().value() == 2 && ![].last().hasValue()
[optional.of(1), optional.none()].unwrapOpt() == [1] && optional.unwrap([optional.of(2)]) == [2]
'%.2f %.2f %.1f'.format([0.125, 0.375, 0.45]) == '0.12 0.38 0.5'
-9223372036854775808 < 0
7 / -2 == -3 && -7 % 3 == -1
dyn(1) == 1.0 && 2u > 1 && 1.5 < 2
'a' < 'b' && b'a' != b'b'
type(1) == int && type('') == string && type([]) == list && type(null) == null_type
1 in [1, 2] && 'app' in object.metadata.labels && !('x' in {'y': 1})
object.metadata.namespace == 'shop'
object.metadata.labels['a/b'] == 'c'
has(object.spec.replicas) && !has(object.spec.missing)
object.spec.ports.all(p, p > 0) && object.spec.ports.exists(p, p == 443)
object.spec.ports.exists_one(p, p == 443) && [1, 1].existsOne(x, x == 1) == false
object.spec.ports.map(p, p * 2) == [160, 886] && [1, 2, 3].map(x, x > 1, x * x) == [4, 9]
[1, 2, 3].filter(x, x % 2 == 1) == [1, 3]
['a', 'b'].all(i, v, i < 2 && v != '') && {'a': 1}.exists(k, v, k == 'a' && v == 1)
['ccc', 'a', 'bb'].sortBy(s, size(s)) == ['a', 'bb', 'ccc'] && object.spec.ports.sortBy(p, -p) == [443, 80]
['a', 'b'].transformList(i, v, v + string(i)) == ['a0', 'b1']
{'a': 1, 'b': 2}.transformMap(k, v, v > 1, v * 2) == {'b': 4}
{'a': 1}.transformMapEntry(k, v, {string(v): k}) == {'1': 'a'}
[1, 0].exists(x, 2 / x > 1) && !(false && 1 / 0 > 0) && (1 / 0 > 0 || true)
cel.bind(x, 4, x * x) == 16
object.?spec.?missing.orValue(5) == 5 && object.?spec.replicas.orValue(0) == 3
optional.of(2).optMap(x, x * 2).value() == 4 && !optional.none().hasValue()
object.metadata.labels[?'nope'].hasValue() == false && [1][?3].or(optional.of(9)).value() == 9
optional.of(2).optFlatMap(x, optional.of(x + 1)) == optional.of(3)
'tacocat'.charAt(4) == 'c' && 'hello mellow'.indexOf('ello', 2) == 7 && 'a-b'.lastIndexOf('-') == 1
'TacoCat'.lowerAscii() == 'tacocat' && ' x '.trim() == 'x' && 'tacocat'.substring(0, 4) == 'taco'
'hello hello'.replace('he', 'we', 1) == 'wello hello' && 'a b c'.split(' ', 2) == ['a', 'b c']
['x', 'y'].join('-') == 'x-y' && strings.quote('a"') == r'"a\\""'
'%s is %d, %.2f, %x and %s'.format(['a', 5, 1.0 / 3.0, 255, [1, 2]]) == 'a is 5, 0.33, ff and [1, 2]'
'größe'.size() == 5 && size([1, 2]) == 2 && size({'a': 1}) == 1
'abc 123'.find('[0-9]+') == '123' && '1 2 3'.findAll('[0-9]', 2) == ['1', '2'] && 'ABC'.matches('(?i)b')
[1, 2, 3].isSorted() && [1, 2].sum() == 3 && [3, 1].min() == 1 && ['a', 'c', 'b'].max() == 'c'
[1, 2, 1].indexOf(1) == 0 && [1, 2, 1].lastIndexOf(1) == 2 && [1, 2, 1].distinct() == [1, 2]
sets.contains([1, 2], [2]) && sets.equivalent([1, 2], [2, 1, 1]) && !sets.intersects([1], [2])
url('https://a.example:8443/x%20y?k=v&k=w').getHost() == 'a.example:8443'
url('https://a.example:443/x').getPort() == '443' && url('/path').getHost() == '' && !isURL('no url')
url('https://a.example/?k=v&k=w').getQuery()['k'] == ['v', 'w'] && url('http://[::1]:80/').getHostname() == '::1'
ip('::1').isLoopback() && ip('127.0.0.1').family() == 4 && !isIP('127.0.0.256') && !isIP('::ffff:1.2.3.4')
ip.isCanonical('2001:db8::abcd') && !ip.isCanonical('2001:DB8::ABCD') && ip('169.254.169.254').isLinkLocalUnicast()
cidr('10.0.0.0/8').containsIP('10.9.8.7') && cidr('10.0.0.0/8').containsCIDR('10.1.0.0/16')
cidr('10.1.2.3/8').masked() == cidr('10.0.0.0/8') && cidr('::/0').prefixLength() == 0 && string(ip('::0')) == '::'
quantity('1Gi').isGreaterThan(quantity('1G')) && quantity('1k').asInteger() == 1000 && isQuantity('5Mi')
quantity('50k').add(20) == quantity('50020') && quantity('1').compareTo(quantity('1000m')) == 0
semver('1.2.3').isLessThan(semver('2.0.0')) && semver('1.0.0-rc.1').compareTo(semver('1.0.0')) == -1
isSemver('v1.0', true) && !isSemver('v1.0') && semver('1.2.3').minor() == 2
format.dns1123Label().validate('ok').hasValue() == false && format.named('uuid').value().validate('x').hasValue()
math.greatest(1, 5, 3) == 5 && math.least([4, 2]) == 2 && math.ceil(1.2) == 2.0 && math.abs(-3) == 3
timestamp('2023-01-02T03:04:05.5Z').getHours() == 3 && duration('90m').getHours() == 1
timestamp('2023-01-02T00:00:00Z') + duration('24h') == timestamp('2023-01-03T00:00:00Z')
timestamp('2023-07-01T00:30:00Z').getHours('Europe/Berlin') == 2 && timestamp(0).getDayOfWeek() == 4
string(duration('1h30m')) == '5400s' && string(timestamp('2023-01-02T03:04:05.5Z')) == '2023-01-02T03:04:05.5Z'
int('42') == 42 && int(3.9) == 3 && uint(5) == 5u && double('1.5') == 1.5 && bool('true')
'x' + 'y' == 'xy' && [1] + [2] == [1, 2] && {'a': [1]} == {'a': [1]}
object.spec.replicas == 3 ? true : false
[?optional.of(1), ?optional.none()] == [1] && {?'a': optional.none()}.size() == 0 && [null].size() == 1
type(timestamp(0)) == google.protobuf.Timestamp && .5 < 1.0 && 1 < 2 == true && --1 == 1
// a comment
`

t.test('expressions evaluate as they do upstream', async (t) => {
  for (const line of trueExpressions.trim().split('\n')) {
    if (line.startsWith('//')) continue
    t.doesNotThrow(() => t.equal(run(line), 'true', line), line)
  }
})

t.test('evaluation errors use the messages of cel-go', async (t) => {
  const failures: readonly (readonly [string, string])[] = [
    ['1 / 0', 'division by zero'],
    ['1 % 0', 'modulus by zero'],
    ['9223372036854775807 + 1', 'integer overflow'],
    ['-(-9223372036854775808)', 'integer overflow'],
    ["timestamp('9999-12-31T23:59:59Z') + duration('1s')", 'timestamp overflow'],
    ['object.missing', 'no such key: missing'],
    ['[1][4]', 'index out of bounds: 4'],
    ['object.spec.image + 1', 'no such overload'],
    ['optional.none().value()', 'optional.none() dereference'],
    ["'abc'.substring(9)", 'index out of range: 9'],
    ["object.spec.image.matches('(')", 'error parsing regexp: missing closing ): `(`'],
    ['[].min()', 'min called on empty list'],
  ]
  for (const [text, message] of failures) {
    t.throws(() => run(text), new CelError(message), text)
  }
})

t.test('invalid expressions are rejected at compile time', async (t) => {
  const variables = new Map<string, CelType>([
    ['n', int],
    ['names', listOf(string)],
    ['labels', mapOf(string, string)],
  ])
  const issues: readonly (readonly [string, string])[] = [
    ['m > 1', "undeclared reference to 'm' (in container '')"],
    ["n + 'a'", "found no matching overload for '_+_' applied to '(int, string)'"],
    ["n.startsWith('a')", "found no matching overload for 'startsWith' applied to 'int.(string)'"],
    ["[1, 'a']", "expected type 'int' but found 'string'"],
    [
      'n.all(x, true)',
      "expression of type 'int' cannot be range of a comprehension (must be list, map, or dynamic)",
    ],
    ['n ? 1 : 2', "found no matching overload for '_?_:_' applied to '(int, int, int)'"],
    ['nope(n)', "undeclared reference to 'nope' (in container '')"],
    ['labels.a == 1', "found no matching overload for '_==_' applied to '(string, int)'"],
    ["'a' in n", "found no matching overload for '@in' applied to '(string, int)'"],
  ]
  for (const [text, message] of issues) {
    t.throws(() => compile(text, { variables }), { message: new RegExp(`^ERROR: <input>:1:\\d+: `) }, text)
    try {
      compile(text, { variables })
    } catch (error) {
      t.same(error instanceof CompileError && error.issues.map((issue) => issue.message), [message], text)
    }
  }
  t.throws(() => compile('n', { variables, resultTypes: [{ kind: 'bool' }] }), /must evaluate to bool/)
  t.throws(
    () => compile('n >', { variables }),
    /^ERROR: <input>:1:4: Syntax error: mismatched input '<EOF>' expecting \{'\[', .*\n \| n >\n \| \.\.\.\^$/,
  )
})

t.test('an object with a schema has the fields and types of its schema', async (t) => {
  const type = schemaType(
    {
      type: 'object',
      properties: {
        ratio: { type: 'number' },
        since: { type: 'string', format: 'date-time' },
        namespace: { type: 'string' },
        'max-size': { 'x-kubernetes-int-or-string': true },
        hosts: { type: 'array', items: { type: 'string' }, 'x-kubernetes-list-type': 'set' },
      },
    },
    { isResource: true },
  )
  const variables = new Map<string, CelType>([['self', type ?? dyn]])
  const self = fromJson(
    {
      ratio: 1,
      since: '2024-01-01T00:00:00Z',
      namespace: 'a',
      'max-size': 5,
      hosts: ['a', 'b'],
      metadata: { name: 'x' },
    },
    type,
  )
  const evaluate = (text: string): CelValue =>
    compile(text, { variables }).evaluate(new Map([['self', self]]))
  t.equal(evaluate("size(self.hosts + ['c', 'c', 'a'])"), 3n, 'a set gains each item once')
  t.equal(evaluate('self.ratio / 2.0 == 0.5'), true)
  t.equal(evaluate('self.since.getFullYear() == 2024'), true)
  t.equal(
    evaluate("self.__namespace__ == 'a' && self.max__dash__size == 5 && self.metadata.name == 'x'"),
    true,
  )
  t.equal(evaluate("self.hosts == ['b', 'a'] && (self.hosts + ['a', 'c']).size() == 3"), true)
  t.throws(() => evaluate('self.other'), /undefined field 'other'/)
  t.throws(
    () => evaluate('self.ratio == 1'),
    /found no matching overload for '_==_' applied to '\(double, int\)'/,
  )
})

t.test('evaluation stops at the cost limit', async (t) => {
  const list = Array.from({ length: 200 }, (_, index) => index)
  const program = compile('l.all(a, l.all(b, l.all(c, a + b + c >= 0)))', {
    variables: new Map([['l', dyn]]),
  })
  t.throws(() => program.evaluate(new Map([['l', fromJson(list)]])), new CostError())
  const meter = new CostMeter(1000)
  compile('1 + 1', { variables: new Map() }).evaluate(new Map(), meter)
  t.equal(meter.spent, 1)
})

t.test('work that Kubernetes does not charge for is limited too', async (t) => {
  const doubling = compile(`[[1]]${'.map(a, a + a)'.repeat(40)}.size()`, { variables: new Map() })
  const meter = new CostMeter(10_000)
  t.throws(() => doubling.evaluate(new Map(), meter), new CostError())
  t.ok(meter.spent < 1000)
})

t.test('a loop cannot go on for ever with the refunds of a negative depth', async (t) => {
  const text = '[lists.range(2000)].all(l, l.all(a, l.all(b, [[1]].flatten(-14) == [] || true)))'
  const meter = new CostMeter(10_000)
  t.throws(() => compile(text, { variables: new Map() }).evaluate(new Map(), meter), new CostError())
  t.ok(meter.spent < 10_000, 'the work has ended it, and not the cost')
})

t.test('a pathological regular expression does not block the process', async (t) => {
  const text = `'${'a'.repeat(10_000)}b'.matches('^(a+)+$')`
  t.equal(run(text), 'false')
})

t.test('the authorizer receives all request attributes', async (t) => {
  const checks: unknown[] = []
  const authorizer = authorizerValue((question) => {
    checks.push(question)
    return { allowed: question.verb === 'get', reason: 'because' }
  })
  const program = compile(
    "authorizer.serviceAccount('ns', 'sa').group('apps').resource('deployments').namespace('a').name('b').check('get').allowed()",
    { variables: new Map([['authorizer', authorizerVariable]]) },
  )
  t.equal(program.evaluate(new Map([['authorizer', authorizer]])), true)
  t.same(checks, [
    {
      serviceAccount: { namespace: 'ns', name: 'sa' },
      group: 'apps',
      resource: 'deployments',
      subresource: '',
      namespace: 'a',
      name: 'b',
      verb: 'get',
    },
  ])
})

void t.test('a corrupted expression either evaluates or fails with a CEL error', async (t) => {
  const refused = await checkDamagedInput({
    samples: trueExpressions
      .trim()
      .split('\n')
      .filter((text) => !text.startsWith('//'))
      .map((text) => Buffer.from(text)),
    parse: (bytes) => run(bytes.toString()),
    isRefusal: (error) => [CompileError, CelError, CostError].some((type) => error instanceof type),
  })
  t.ok(refused > 100, `${refused} refused`)
})

void t.test('a long chain does not overflow the stack', async (t) => {
  t.equal(run(`${'true && '.repeat(10_000)}true`), 'true')
  t.equal(run(`0${' + 1'.repeat(499)}`), '499')
  for (const link of [' + 1', '.a', '[0]'])
    t.throws(() => run(`object${link.repeat(20_000)}`), /max recursion depth/)
})
