/**
 * Evaluates `x-kubernetes-validations` CEL rules against a custom resource.
 *
 * A rule sees the new value as `self` and, on update, the old value as `oldSelf`. A transition rule (one that
 * uses `oldSelf`) runs only if there is an old value or `optionalOldSelf` is set. Failures of other rules are
 * ignored for unchanged values (ratcheting). All rules for one object share a cost budget. Programs are
 * compiled on first use and cached per schema.
 *
 * Source: apiextensions-apiserver pkg/apiserver/schema/cel/validation.go.
 */
import { CelError, CompileError, CostError, NoSuchOverload } from '../cel/errors.ts'
import { CostMeter } from '../cel/runtime-cost.ts'
import { compile, costPerCallMax, costPerObjectMax, type CelProgram } from '../cel/program.ts'
import { schemaType } from '../cel/schema-type.ts'
import { bool, type CelType, optionalOf, string } from '../cel/types.ts'
import { type CelValue, fromJson, Optional } from '../cel/values.ts'
import type { CostListener } from '../kind.ts'
import type { FieldError } from '../meta/field-error.ts'
import { duplicate, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, isArray, isObject } from '../meta/json.ts'
import type { JsonObject } from '../meta/json.ts'
import {
  ownProperty,
  subtreeTestOf,
  type CrdSchema,
  type ValidationRule,
  valueSchema,
} from './json-schema.ts'
import { oldField, oldItems } from './value-validation.ts'

/** A compiled rule, or its compile error. */
export interface CompiledRule {
  readonly rule: ValidationRule
  readonly program: CelProgram | undefined
  readonly message: CelProgram | undefined
  readonly usesOldSelf: boolean
  /** The compiler's error message. */
  readonly problem: string | undefined
  readonly messageProblem: string | undefined
}

const messageBytesMax = 5 * 1024
const known = new WeakMap<CrdSchema, readonly CompiledRule[]>()

/** Whether the expression uses the variable `oldSelf`. String literals and field names do not count. */
function referencesOldSelf(text: string): boolean {
  const withoutTexts = text.replace(/(?<!\\)(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')/g, '""')
  return /(?<![\w.])oldSelf\b/.test(withoutTexts)
}

function tryCompile(
  text: string,
  variables: ReadonlyMap<string, CelType>,
  result: CelType,
): { readonly program?: CelProgram; readonly problem?: string } {
  try {
    return { program: compile(text, { variables, resultTypes: [result] }) }
  } catch (error) {
    if (error instanceof CompileError) return { problem: `compilation failed: ${error.message}` }
    throw error
  }
}

function compileRule(rule: ValidationRule, self: CelType): CompiledRule {
  const oldSelf = rule.optionalOldSelf === true ? optionalOf(self) : self
  const variables = new Map([
    ['self', self],
    ['oldSelf', oldSelf],
  ])
  const { program, problem } = tryCompile(rule.rule, variables, bool)
  const message = rule.messageExpression ? tryCompile(rule.messageExpression, variables, string) : {}
  return {
    rule,
    program,
    problem,
    message: message.program,
    messageProblem: message.problem,
    usesOldSelf: referencesOldSelf(rule.rule),
  }
}

/**
 * Compiles the rules of a schema and its `allOf`, excluding descendants. `isRoot` marks the schema of a whole
 * resource.
 */
export function compiledRules(schema: CrdSchema, isRoot: boolean): readonly CompiledRule[] {
  const found = known.get(schema)
  if (found !== undefined) return found
  const isResource = isRoot || schema['x-kubernetes-embedded-resource'] === true
  const self = schemaType(schema, { isResource })
  const parts = [schema, ...(schema.allOf ?? [])]
  const rules = parts.flatMap((part) => part['x-kubernetes-validations'] ?? [])
  const compiled = self === undefined ? rules.map(withoutType) : rules.map((rule) => compileRule(rule, self))
  known.set(schema, compiled)
  return compiled
}

function withoutType(rule: ValidationRule): CompiledRule {
  const problem = 'rule declared on schema that does not support validation rules'
  const nothing = { program: undefined, message: undefined, messageProblem: undefined }
  return { rule, ...nothing, usesOldSelf: false, problem }
}

/** Whether a schema or any descendant has rules. */
export const reachesRules = subtreeTestOf((schema) =>
  [schema, ...(schema.allOf ?? [])].some((part) => (part['x-kubernetes-validations'] ?? []).length > 0),
)

interface Old {
  readonly value: unknown
}

/** The current position in the traversal. */
interface Location {
  readonly path: string
  readonly isRoot: boolean
  /** The value of `oldSelf`. */
  readonly old: Old | undefined
  /** Whether the value, or its nearest correlatable ancestor, is unchanged. */
  readonly isUnchanged: () => boolean
}

/** Aborts the traversal when the cost budget is exhausted. */
class BudgetExhausted extends Error {}

class Run {
  readonly problems: FieldError[] = []
  readonly #onCost: CostListener | undefined
  #budget = costPerObjectMax

  constructor(onCost: CostListener | undefined) {
    this.#onCost = onCost
  }

  /** Evaluates the rules for a value and its descendants. */
  walk(value: unknown, schema: CrdSchema, location: Location): void {
    if (value === null || value === undefined || !reachesRules(schema)) return
    this.#runRules(value, schema, location)
    if (isArray(value)) this.#walkList(value, schema, location)
    else if (isObject(value)) this.#walkObject(value, schema, location)
  }

  #walkList(list: readonly unknown[], schema: CrdSchema, location: Location): void {
    const { items } = schema
    if (items === undefined) return
    const oldOf = oldItems(schema, location.old)
    for (const [index, item] of list.entries()) {
      const old = oldOf(item)
      this.walk(item, items, {
        path: `${location.path}[${index}]`,
        isRoot: false,
        old,
        isUnchanged: old ? () => deepEqual(old.value, item) : location.isUnchanged,
      })
    }
  }

  #walkObject(object: JsonObject, schema: CrdSchema, location: Location): void {
    const values = valueSchema(schema)
    for (const [name, value] of Object.entries(object)) {
      const own = ownProperty(schema, name)
      const inner = own ?? values
      if (inner === undefined) continue
      const old = oldField(location.old, name)
      this.walk(value, inner, {
        path: own === undefined ? `${location.path}[${name}]` : join(location.path, name),
        isRoot: false,
        old,
        isUnchanged: old ? () => deepEqual(old.value, value) : location.isUnchanged,
      })
    }
  }

  #runRules(value: unknown, schema: CrdSchema, location: Location): void {
    const rules = compiledRules(schema, location.isRoot)
    if (rules.length === 0) return
    const isResource = location.isRoot || schema['x-kubernetes-embedded-resource'] === true
    const type = schemaType(schema, { isResource })
    const self = fromJson(value, type)
    const oldSelf =
      location.old && location.old.value !== null ? fromJson(location.old.value, type) : undefined
    for (const compiled of rules) this.#runRule(compiled, { self, oldSelf, schema, location })
  }

  #runRule(compiled: CompiledRule, at: RuleInput): void {
    const { rule, program, usesOldSelf, problem } = compiled
    const { schema, location } = at
    const shown = location.path === '' ? '<nil>' : location.path
    const report = (text: string) => this.problems.push(invalidValue(shown, schema.type ?? '', text))
    if (problem !== undefined) {
      report(`rule compile error: ${problem}`)
      return
    }
    const isOptional = rule.optionalOldSelf === true
    if (program === undefined || (usesOldSelf && at.oldSelf === undefined && !isOptional)) return
    const variables = variablesOf(at, isOptional)
    const outcome = this.#evaluate(program, variables, { what: `rule: ${nameOf(rule)}`, report })
    if (outcome === true || outcome === undefined) return
    if (!usesOldSelf && location.isUnchanged()) return
    const text = this.#messageOf(compiled, variables) ?? defaultMessage(rule)
    const field = rule.fieldPath ? join(location.path, rule.fieldPath.replace(/^\./, '')) : shown
    this.problems.push(problemFor(rule.reason, { field, value: schema.type ?? '', text }))
  }

  /** If evaluation fails, records the error and returns undefined. @throws BudgetExhausted */
  #evaluate(
    program: CelProgram,
    variables: Variables,
    { what, report }: { readonly what: string; readonly report: (text: string) => void },
  ): CelValue | undefined {
    const limit = Math.min(costPerCallMax, this.#budget)
    const meter = new CostMeter(limit, this.#onCost)
    try {
      return program.evaluate(variables, meter)
    } catch (error) {
      if (error instanceof CostError) {
        report(
          limit < costPerCallMax
            ? 'validation failed due to running out of cost budget, no further validation rules will be run'
            : `'${error.message}': no further validation rules will be run due to call cost exceeds limit for ${what}`,
        )
        throw new BudgetExhausted()
      }
      if (!(error instanceof CelError)) throw error
      report(
        error instanceof NoSuchOverload
          ? `'${error.message}': call arguments did not match a supported operator, function or macro signature for ${what}`
          : `${error.message} evaluating ${what}`,
      )
      return undefined
    } finally {
      this.#budget -= meter.spent
    }
  }

  #messageOf({ message, rule }: CompiledRule, variables: Variables): string | undefined {
    if (message === undefined) return undefined
    const value = this.#evaluate(message, variables, {
      what: `messageExpression: ${JSON.stringify(rule.messageExpression)}`,
      report: () => {},
    })
    const text = typeof value === 'string' ? value.trim() : ''
    return text === '' || text.length > messageBytesMax || text.includes('\n') ? undefined : text
  }
}

type Variables = ReadonlyMap<string, CelValue>

interface RuleInput {
  readonly self: CelValue
  readonly oldSelf: CelValue | undefined
  readonly schema: CrdSchema
  readonly location: Location
}

function variablesOf({ self, oldSelf }: RuleInput, isOptional: boolean): Variables {
  const variables = new Map<string, CelValue>([['self', self]])
  if (isOptional) variables.set('oldSelf', new Optional(oldSelf))
  else if (oldSelf !== undefined) variables.set('oldSelf', oldSelf)
  return variables
}

function join(path: string, name: string): string {
  return path === '' ? name : `${path}.${name}`
}

function nameOf(rule: ValidationRule): string {
  return (rule.message || rule.rule).trim()
}

function defaultMessage(rule: ValidationRule): string {
  return rule.message ? rule.message.trim() : `failed rule: ${rule.rule.trim()}`
}

function problemFor(
  reason: string | undefined,
  { field, value, text }: { readonly field: string; readonly value: string; readonly text: string },
): FieldError {
  switch (reason) {
    case 'FieldValueForbidden':
      return forbiddenField(field, text)
    case 'FieldValueRequired':
      return required(field, text)
    case 'FieldValueDuplicate':
      return duplicate(field, value)
    default:
      return invalidValue(field, value, text)
  }
}

/** Evaluates a schema's rules against an object. Pass `previous` for an update. */
export function celRuleProblems(
  object: unknown,
  schema: CrdSchema,
  previous?: unknown,
  onCost?: CostListener,
): readonly FieldError[] {
  if (!reachesRules(schema)) return []
  const run = new Run(onCost)
  const old = previous === undefined ? undefined : { value: previous }
  const isUnchanged = () => old !== undefined && deepEqual(old.value, object)
  try {
    run.walk(object, schema, { path: '', isRoot: true, old, isUnchanged })
  } catch (error) {
    if (!(error instanceof BudgetExhausted)) throw error
  }
  return run.problems
}
