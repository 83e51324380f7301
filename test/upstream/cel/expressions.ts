/**
 * Generates well-typed CEL expressions from the function table, the operators and the macros. Some operands
 * are wrapped in `dyn()`, because admission policies see untyped objects.
 */
import type { Overload } from '../../../lib/api/cel/function-table.ts'
import { kubernetesFunctions } from '../../../lib/api/cel/library/catalog.ts'
import { schemaType } from '../../../lib/api/cel/schema-type.ts'
import * as types from '../../../lib/api/cel/types.ts'
import type { CelType } from '../../../lib/api/cel/types.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { pick, type Random } from '../../../lib/platform/random.ts'
import { awkwardLiterals, awkwardText, type Grammar } from './awkward-values.ts'
import { type RuleSubject, singleEntryField } from './subjects.ts'

const { bool, int, string, listOf, mapOf, optionalOf, typeName } = types

const ordered = types.parseTypes('int, int, string, string, uint, double, bool, bytes, timestamp, duration')
const common = [...ordered, ...types.parseTypes('list(int), list(string), map(string, string)')]
const opaques = types.parseTypes('kubernetes.Quantity, kubernetes.Semver, kubernetes.URL, net.IP, net.CIDR')

/** What the string parameters of a function mean, in order. The default is plain text. */
const grammarsByFunction: readonly (readonly [RegExp, ...Grammar[]])[] = [
  [/^(url|isURL)$/, 'url'],
  [/^(ip|isIP|ip.isCanonical|containsIP)$/, 'ip'],
  [/^(cidr|isCIDR|containsCIDR)$/, 'cidr'],
  [/^(quantity|isQuantity)$/, 'quantity'],
  [/^(semver|isSemver)$/, 'semver'],
  [/^(matches|find|findAll)$/, 'text', 'pattern'],
  [/^duration$/, 'duration'],
  [/^timestamp$/, 'timestamp'],
  [/^get/, 'zone'],
  [/^(int|uint|double|bool)$/, 'number'],
  [/^validate$/, 'name'],
  [/^format.named$/, 'format'],
]

const clauses: readonly (readonly [clause: string, types: readonly CelType[]])[] = [
  ['%s', [...common, listOf(types.double), listOf(types.bytes), listOf(types.duration), mapOf(int, bool)]],
  ['%d', [int, types.uint]],
  ...['%f', '%.0f', '%.2f', '%.20f', '%e', '%.2e', '%.20e'].map((one) => [one, [types.double]] as const),
  ['%x', [int, types.uint, string, types.bytes]],
  ['%X', [int, string]],
  ['%o', [int, types.uint]],
  ['%b', [int, types.uint, bool]],
  ...['%', '%%', '%5d', '%.s', '%.1s', '%v'].map((one) => [one, [int]] as const),
]

/**
 * Whether generated expressions may call this overload. The authorizer needs an admission request, and
 * Kubernetes' validation rules lack the other excluded functions.
 */
function isOffered({ name, isMember, parameters, result }: Overload): boolean {
  const signature = `${isMember ? '.' : ''}${name}(${parameters.map(typeName).join()}) ${typeName(result)}`
  return !/^math\.|^jsonpatch|^\.sign|^\.reverse\(string|^string\(type|authorization/.test(signature)
}

/** An expression that is in scope, such as `self.items` or a loop variable. */
interface Term {
  readonly text: string
  readonly type: CelType
}

function withFields(term: Term): readonly Term[] {
  if (term.type.kind !== 'object') return [term]
  const fields = [...term.type.fields].map(([name, { type }]) => ({ text: `${term.text}.${name}`, type }))
  return [term, ...fields.flatMap(withFields)]
}

/** Returns an expression whose value is a string that shows the generated value. */
export function generateExpression(random: Random, { schema }: RuleSubject): string {
  const self = { text: 'self', type: defined(schemaType(schema), 'the type of self') }
  const { text, type } = new ExpressionGenerator(random, withFields(self), 1 + random.int(3)).anyTerm()
  return `[${type.kind === 'type' ? `dyn(${text})` : text}].map(v, '=%s'.format([${shown('v', type)}]))[0]`
}

/** Converts a value to one that `%s` prints without loss. */
function shown(value: string, type: CelType): string {
  const conversions: Readonly<Record<string, string>> = {
    double: `string(${value})`,
    bytes: `'%x'.format([${value}])`,
    'kubernetes.Quantity': `string(${value}.asApproximateFloat()), ${value}.isInteger()`,
    'kubernetes.Semver': `${value}.major(), ${value}.minor(), ${value}.patch()`,
    'kubernetes.URL': `${value}.getScheme(), ${value}.getHost(), ${value}.getEscapedPath(), ${value}.getQuery()`,
    'kubernetes.NamedFormat': `${value}.validate('a').hasValue()`,
    'net.IP': `string(${value})`,
    'net.CIDR': `string(${value})`,
  }
  if (type.kind === 'optional')
    return `${value}.hasValue() ? dyn(${shown(`${value}.value()`, type.value)}) : 'none'`
  if (type.kind === 'list') return `${value}.map(w, ${shown('w', type.element)})`
  const conversion = conversions[typeName(type)]
  return conversion === undefined ? value : `[${conversion}]`
}

class ExpressionGenerator {
  readonly #random: Random
  readonly #scope: readonly Term[]
  readonly #depth: number
  static readonly #overloads = kubernetesFunctions().all().filter(isOffered)

  constructor(random: Random, scope: readonly Term[], depth: number) {
    this.#random = random
    this.#scope = scope
    this.#depth = depth
  }

  /** Half of the terms call a function that is chosen first, so that each is equally likely. */
  anyTerm(): Term {
    if (this.#chance(0.5)) {
      const type = this.#pick([...common, bool, bool, bool, listOf(listOf(int)), optionalOf(string)])
      return { text: this.of(type), type }
    }
    const overload = this.#pick(ExpressionGenerator.#overloads)
    const bindings = this.#bindings()
    return { text: this.#call(overload, bindings), type: types.substitute(overload.result, bindings) }
  }

  of(type: CelType): string {
    if (this.#depth <= 0) return this.#leaf(type)
    const forms = [...this.#generalForms(type), ...this.#formsOf(type), ...this.#formsOf(type)]
    const calls = ExpressionGenerator.#overloads.filter(({ result }) => typeName(result) === typeName(type))
    if (calls.length > 0 && this.#chance(0.35)) return this.#call(this.#pick(calls), this.#bindings())
    return this.#pick(forms)()
  }

  #chance(probability: number): boolean {
    return this.#random.float() < probability
  }

  #pick<T>(items: readonly T[]): T {
    return pick(this.#random, items)
  }

  #bindings(): types.Bindings {
    return new Map([
      ['A', this.#pick(common)],
      ['B', this.#pick(ordered)],
    ])
  }

  /** A subexpression, which may use the given variables too. */
  #part(type: CelType, ...variables: readonly Term[]): string {
    const added = variables.flatMap(withFields)
    // Repeating the variables makes them likelier than the fields of `self`.
    const scope = [...this.#scope, ...added, ...added, ...added]
    return new ExpressionGenerator(this.#random, scope, this.#depth - 1 - this.#random.int(2)).of(type)
  }

  #operand(type: CelType): string {
    if (!this.#chance(0.12)) return this.#part(type)
    return `dyn(${this.#part(this.#chance(0.2) ? this.#pick(ordered) : type)})`
  }

  #text(grammar: Grammar): string {
    const literal = JSON.stringify(awkwardText(this.#random, grammar))
    // Sometimes hide the literal in a concatenation, because an invalid constant would already be refused
    // when the expression is compiled.
    return grammar !== 'text' && this.#chance(0.4) ? `(${literal} + '')` : literal
  }

  #some(item: () => string): string {
    return Array.from({ length: this.#pick([1, 1, 2, 3, 4]) }, item).join(', ')
  }

  #leaf(type: CelType): string {
    const terms = this.#scope.filter((term) => typeName(term.type) === typeName(type))
    if (terms.length > 0 && (type.kind === 'object' || this.#chance(0.5))) return this.#pick(terms).text
    switch (type.kind) {
      case 'string':
        return this.#text('text')
      case 'timestamp':
      case 'duration':
        return `${type.kind}(${this.#text(type.kind)})`
      case 'list':
        if (this.#chance(0.1)) return `[${this.#leaf(type.element)}].filter(e, false)`
        return `[${this.#some(() => this.#part(type.element))}]`
      case 'map':
        return `{${this.#some(() => `${this.#part(type.key)}: ${this.#part(type.value)}`)}}`
      case 'optional':
        return `optional.${this.#pick(['of', 'ofNonZeroValue'])}(${this.#leaf(type.value)})`
      case 'opaque': {
        const isConstructor = ({ result, parameters }: Overload): boolean =>
          typeName(result) === type.name && parameters.every(({ kind }) => kind !== 'opaque')
        return this.#call(this.#pick(ExpressionGenerator.#overloads.filter(isConstructor)), new Map())
      }
      case 'object':
        return 'self.items[0]'
      case 'type':
        return this.#pick(['int', 'string', 'list', 'map', 'null_type', 'google.protobuf.Duration'])
      case 'dyn':
        return `dyn(${this.#leaf(this.#pick(ordered))})`
      default:
        return this.#pick(defined(awkwardLiterals[type.kind], `literals of type ${type.kind}`))
    }
  }

  #call({ name, isMember, parameters }: Overload, bindings: types.Bindings): string {
    if (name === 'format') return this.#format()
    // Kubernetes would allocate the whole list before it charges for it.
    if (name === 'lists.range')
      return `lists.range(${this.#pick(['-1', '0', '3', '20', '800', "size('ab')"])})`
    if (name === 'flatten') bindings.set('A', listOf(this.#pick([int, listOf(int)])))
    if (/^(sort|isSorted|min|max)$/.test(name)) bindings.set('A', this.#pick(ordered))
    if (parameters[0]?.kind === 'map') bindings.set('A', string)
    const [, ...grammars] = grammarsByFunction.find(([names]) => names.test(name)) ?? []
    const args = parameters.map((parameter) => {
      const grammar = parameter.kind === 'string' ? grammars.shift() : undefined
      if (grammar !== undefined && grammar !== 'text' && this.#chance(0.9)) return this.#text(grammar)
      return this.#operand(types.substitute(parameter, bindings))
    })
    return isMember ? `(${args[0]}).${name}(${args.slice(1).join(', ')})` : `${name}(${args.join(', ')})`
  }

  #format(): string {
    const [clause, fitting] = this.#pick(clauses)
    const argument = this.#operand(this.#pick(this.#chance(0.1) ? common : fitting))
    const template = this.#chance(0.3) ? `('<' + '${clause}')` : `'<${clause}>'`
    return `${template}.format([${argument}${this.#chance(0.05) ? ', 1' : ''}])`
  }

  /** The forms that can have any type. */
  #generalForms(type: CelType): readonly (() => string)[] {
    return [
      () => this.#leaf(type),
      () => `(${this.#operand(bool)} ? ${this.#part(type)} : ${this.#part(type)})`,
      () => `${this.#part(listOf(type))}[${this.#chance(0.6) ? '0' : this.#operand(int)}]`,
      () => `${this.#part(mapOf(string, type))}${this.#chance(0.4) ? '.a' : `[${this.#operand(string)}]`}`,
      () => `${this.#part(optionalOf(type))}.orValue(${this.#part(type)})`,
    ]
  }

  #binary(operators: string, left: CelType, right = left): () => string {
    return () => `(${this.#operand(left)} ${this.#pick(operators.split(' '))} ${this.#operand(right)})`
  }

  #formsOf(type: CelType): readonly (() => string)[] {
    switch (type.kind) {
      case 'bool':
        return this.#predicates()
      case 'int':
        return [this.#binary('+ - * / %', type), () => `(-(${this.#operand(type)}))`]
      case 'uint':
        return [this.#binary('+ - * / %', type)]
      case 'double':
        return [this.#binary('+ - * /', type), () => `(-(${this.#operand(type)}))`]
      case 'string':
        return [this.#binary('+', type), () => this.#format()]
      case 'bytes':
        return [this.#binary('+', type)]
      case 'timestamp':
        return [this.#binary('+ -', type, types.duration), this.#binary('+', types.duration, type)]
      case 'duration':
        return [this.#binary('+ -', type), this.#binary('-', types.timestamp)]
      case 'list':
        return this.#listForms(type.element)
      case 'map':
        return type.key.kind === 'string' ? this.#mapForms(type.value) : []
      case 'optional':
        return this.#optionalForms(type.value)
      default:
        return []
    }
  }

  #predicates(): readonly (() => string)[] {
    const item = this.#pick(common)
    const numbers = [int, types.uint, types.double]
    const fields = this.#scope.filter(({ text }) => text.includes('.'))
    return [
      this.#binary('== !=', this.#pick([...common, ...opaques, optionalOf(string), types.typeType])),
      this.#binary('< <= > >=', this.#pick(ordered)),
      this.#binary('< <= > >=', this.#pick(numbers), this.#pick(numbers)),
      this.#binary('&& ||', bool),
      this.#binary('in', item, listOf(item)),
      this.#binary('in', string, mapOf(string, string)),
      () => `(!${this.#operand(bool)})`,
      () => `has(${this.#operand(mapOf(string, string))}.a)`,
      () => (fields.length > 0 ? `has(${this.#pick(fields).text})` : 'true'),
      () => this.#loop(this.#pick(['all', 'exists', 'exists_one']), 1, bool),
      () => this.#loop(this.#pick(['all', 'exists', 'existsOne']), 2, bool),
    ]
  }

  #listForms(element: CelType): readonly (() => string)[] {
    const list = listOf(element)
    const variable = { text: `x${this.#depth}`, type: element }
    const own = (macro: string, body: CelType): string =>
      `${this.#part(list)}.${macro}(${variable.text}, ${this.#part(body, variable)})`
    return [
      this.#binary('+', list),
      () => own('filter', bool),
      () => own('sortBy', this.#pick(ordered)),
      () => this.#loop('map', 1, ...this.#maybeFilter(), element),
      () => this.#loop('transformList', 2, ...this.#maybeFilter(), element),
      () => `[?${this.#part(optionalOf(element))}, ${this.#part(element)}]`,
    ]
  }

  #mapForms(value: CelType): readonly (() => string)[] {
    const key = { text: `k${this.#depth}`, type: string }
    const item = { text: `x${this.#depth}`, type: string }
    const head = `${key.text}, ${item.text}`
    const body = (...parts: CelType[]): string => parts.map((one) => this.#part(one, key, item)).join(', ')
    return [
      () => `${this.#singleEntry()}.transformMap(${head}, ${body(...this.#maybeFilter(), value)})`,
      () =>
        `${this.#part(listOf(string))}.transformMapEntry(i, ${item.text}, {${item.text}: ${this.#part(value, item)}})`,
      () => `{?'a': ${this.#part(optionalOf(value))}}`,
    ]
  }

  #optionalForms(value: CelType): readonly (() => string)[] {
    const variable = { text: `x${this.#depth}`, type: this.#pick(common) }
    const mapping = (macro: string, body: CelType): string =>
      `${this.#part(optionalOf(variable.type))}.${macro}(${variable.text}, ${this.#part(body, variable)})`
    const fields = this.#scope.filter(
      ({ text, type }) => text.includes('.') && typeName(type) === typeName(value),
    )
    return [
      () => `${this.#part(listOf(value))}[?${this.#part(int)}]`,
      () => `${this.#part(mapOf(string, value))}.?a`,
      () => `${this.#part(optionalOf(value))}.or(${this.#part(optionalOf(value))})`,
      () => mapping('optMap', value),
      () => mapping('optFlatMap', optionalOf(value)),
      ...fields.slice(0, 5).map(
        ({ text }) =>
          () =>
            text.replace('.', '.?'),
      ),
    ]
  }

  #maybeFilter(): readonly CelType[] {
    return this.#chance(0.3) ? [bool] : []
  }

  #singleEntry(): string {
    const isSingle = ({ text }: Term): boolean => text === 'self' || text === `self.${singleEntryField}`
    const field = this.#scope.find((term) => term.type.kind === 'map' && isSingle(term))
    return field && this.#chance(0.7) ? field.text : `{${this.#text('text')}: ${this.#part(string)}}`
  }

  /** A macro over a list or a map, with one or two variables and then an expression for each of `parts`. */
  #loop(macro: string, variableCount: 1 | 2, ...parts: readonly CelType[]): string {
    const isMap = this.#chance(0.2)
    const lists = this.#scope.map(({ type }) => type).filter((type) => type.kind === 'list')
    const element = this.#pick([...common, ...lists.map((list) => list.element)])
    const key = { text: `k${this.#depth}`, type: isMap ? string : int }
    const item = { text: `x${this.#depth}`, type: isMap ? string : element }
    const variables = variableCount === 2 ? [key, item] : [item]
    const range = isMap ? this.#singleEntry() : this.#part(listOf(element))
    const args = [
      ...variables.map(({ text }) => text),
      ...parts.map((type) => this.#part(type, ...variables)),
    ]
    return `${this.#chance(0.1) ? `dyn(${range})` : range}.${macro}(${args.join(', ')})`
  }
}
