/**
 * Finds out which calls an apiserver's CEL compiler accepts. Each function that Kubernetes, cel-go or Skedia
 * has is called in both styles with up to four untyped arguments. If that compiles, each argument is then
 * given each type in turn.
 */
import { fieldOf, isArray, valueAt } from '../../../lib/api/meta/json.ts'
import type { SendRequest } from '../trials.ts'

const functions = `
  add allowed asApproximateFloat asInteger base64.decode base64.encode bool bytes charAt check cidr compareTo
  contains containsCIDR containsIP distinct double duration dyn endsWith error errored family fieldSelector find
  findAll first flatten format format.byte format.date format.datetime format.dns1035Label
  format.dns1035LabelPrefix format.dns1123Label format.dns1123LabelPrefix format.dns1123Subdomain
  format.dns1123SubdomainPrefix format.labelValue format.named format.qualifiedName format.uri format.uuid
  getDate getDayOfMonth getDayOfWeek getDayOfYear getEscapedPath getFullYear getHost getHostname getHours
  getMilliseconds getMinutes getMonth getPort getQuery getScheme getSeconds group hasValue includes indexOf int
  ip ip.isCanonical isCanonical isCIDR isGlobalUnicast isGreaterThan isInteger isIP isLessThan
  isLinkLocalMulticast isLinkLocalUnicast isLoopback isQuantity isSemver isSorted isUnspecified isURL join
  jsonpatch.escapeKey labelSelector last lastIndexOf lists.range lowerAscii major masked matches math.abs
  math.bitAnd math.bitNot math.bitOr math.bitShiftLeft math.bitShiftRight math.bitXor math.ceil math.floor
  math.greatest math.isFinite math.isInf math.isNaN math.least math.round math.sign math.sqrt math.trunc max
  min minor name namespace optional.none optional.of optional.ofNonZeroValue optional.unwrap or orValue patch
  path prefixLength quantity reason regex.extract regex.extractAll regex.replace replace resource reverse semver
  serviceAccount sets.contains sets.equivalent sets.intersects sign size slice sort split startsWith string
  strings.quote sub subresource substring sum timestamp trim type uint unwrapOpt upperAscii url validate value`

/** An expression of each type. None is a constant, which a compiler would evaluate. */
const samples: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    ['bool', 'int', 'uint', 'double', 'string', 'bytes', 'timestamp', 'duration', 'type'].flatMap((type) => [
      [type, `${type}(object)`],
      [`[${type}]`, `[${type}(object)]`],
    ]),
  ),
  '[[int]]': '[[int(object)]]',
  '[optional]': '[optional.of(int(object))]',
  map: '{string(object): int(object)}',
  optional: 'optional.of(int(object))',
  quantity: 'quantity(object)',
  semver: 'semver(object)',
  url: 'url(object)',
  ip: 'ip(object)',
  cidr: 'cidr(object)',
  format: 'format.uri()',
  authorizer: 'authorizer',
  group: 'authorizer.group(object)',
  resource: 'authorizer.requestResource',
  path: 'authorizer.path(object)',
  decision: 'authorizer.requestResource.check(object)',
}

/** Macros, and the syntax that a library brings. */
const forms = [
  'has(object.a)',
  'object.?a',
  'object[?0]',
  '[?optional.none()]',
  'cel.bind(x, object, x)',
  'proto.hasExt(object, a.b)',
  'object.sortBy(x, x)',
  'optional.of(object).optMap(x, x)',
  'optional.of(object).optFlatMap(x, optional.of(x))',
  ...['all', 'exists', 'exists_one', 'existsOne', 'map', 'filter'].flatMap((name) =>
    ['x, true', 'x, y, true', 'x, true, x'].map((rest) => `object.${name}(${rest})`),
  ),
  ...['transformList', 'transformMap', 'transformMapEntry'].flatMap((name) =>
    ['x, {x: x}', 'x, y, {x: y}', 'x, y, true, {x: y}'].map((rest) => `object.${name}(${rest})`),
  ),
]

const argumentsMax = 4
const batchMax = 500

interface Call {
  readonly name: string
  readonly isMember: boolean
  readonly arity: number
}

/** One line for each call that compiles, with the types that each argument can have: `_.f(_)⇥string⇥any`. */
export async function acceptedCalls(send: SendRequest): Promise<readonly string[]> {
  const untyped = functions
    .trim()
    .split(/\s+/)
    .flatMap((name) =>
      [false, true].flatMap((isMember) =>
        Array.from({ length: argumentsMax + 1 }, (_, arity) => ({ name, isMember, arity })),
      ),
    )
    .filter(({ name, isMember, arity }) => !isMember || (arity > 0 && !name.includes('.')))
  const accepted = await compiling(send, [...forms, ...untyped.map((call) => textOf(call))])
  const calls = untyped.filter((call) => accepted.has(textOf(call)))
  const positionsOf = ({ arity }: Call) => Array.from({ length: arity }, (_, position) => position)
  const types = Object.keys(samples)
  const typed = await compiling(
    send,
    calls.flatMap((call) => positionsOf(call).flatMap((at) => types.map((type) => textOf(call, at, type)))),
  )
  const lineOf = (call: Call): string => {
    const cells = positionsOf(call).map((at) => {
      const fitting = types.filter((type) => typed.has(textOf(call, at, type)))
      return fitting.length === types.length ? 'any' : fitting.join(' ')
    })
    return [textOf(call).replaceAll('object', '_'), ...cells].join('\t')
  }
  return [...forms.filter((form) => accepted.has(form)), ...calls.map(lineOf)]
}

function textOf({ name, isMember, arity }: Call, position?: number, type = ''): string {
  const args = Array.from({ length: arity }, (_, at) => (at === position ? samples[type] : 'object'))
  return isMember ? `${args[0]}.${name}(${args.slice(1).join(', ')})` : `${name}(${args.join(', ')})`
}

/** Sends the expressions as the variables of admission policies. */
async function compiling(send: SendRequest, expressions: readonly string[]): Promise<ReadonlySet<string>> {
  const accepted = new Set(expressions)
  for (let start = 0; start < expressions.length; start += batchMax) {
    const batch = expressions.slice(start, start + batchMax)
    const rule = { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }
    const spec = {
      matchConstraints: { resourceRules: [rule] },
      variables: batch.map((expression, index) => ({ name: `v${index}`, expression })),
      validations: [{ expression: 'true' }],
    }
    const path = '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All'
    const { status, body } = await send('POST', path, { metadata: { name: 'calls' }, spec })
    if (status !== 201 && status !== 422) throw new Error(`${status}: ${JSON.stringify(body)}`)
    const causes = valueAt(body, ['details', 'causes'])
    for (const cause of isArray(causes) ? causes : []) {
      const [, index] = /^spec\.variables\[(\d+)\]\.expression$/.exec(String(fieldOf(cause, 'field'))) ?? []
      const expression = batch[Number(index)]
      if (expression === undefined) throw new Error(`unexpected cause ${JSON.stringify(cause)}`)
      accepted.delete(expression)
    }
  }
  return accepted
}
