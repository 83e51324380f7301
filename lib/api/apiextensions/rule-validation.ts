/**
 * Validates the CEL rules in a schema, including their messages and field paths.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import type { PortabilityProblem, CelProgram } from '../cel/program.ts'
import type { Features } from '../features.ts'
import { checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, required } from '../meta/field-error.ts'
import type { ValidationRule } from '../types.ts'
import { fieldPathSchema } from './field-path.ts'
import type { CrdSchema, SchemaLocation } from './json-schema.ts'
import { type CompiledRule, compiledRules } from './rules.ts'

const reasons = ['FieldValueDuplicate', 'FieldValueForbidden', 'FieldValueInvalid', 'FieldValueRequired']

/** @param isBroken the schema or a descendant is invalid, so compiling would only add redundant errors */
export function ruleDefinitionProblems(
  schema: CrdSchema,
  location: SchemaLocation,
  isBroken: boolean,
  features: Features,
): FieldErrors {
  const rules = schema['x-kubernetes-validations'] ?? []
  const at = (index: number) => `${location.path}.x-kubernetes-validations[${index}]`
  const problems = rules.flatMap((rule, index) => textProblems(rule, schema, at(index)))
  if (problems.length > 0 || isBroken) return problems
  return compiledRules(schema, location.level === 'root').flatMap((compiled, index) =>
    compilerProblems(compiled, location, at(index), features),
  )
}

function hasLineBreak(text: string): boolean {
  return /[\n\r]/.test(text)
}

function textProblems(rule: ValidationRule, schema: CrdSchema, path: string): FieldErrors {
  const { message = '', messageExpression, reason, fieldPath } = rule
  const problems: FieldError[] = []
  if (!rule.rule?.trim()) problems.push(required(`${path}.rule`, 'rule is not specified'))
  else if (message !== '' && message.trim() === '')
    problems.push(invalidValue(`${path}.message`, message, 'message must be non-empty if specified'))
  else if (hasLineBreak(message.trim()))
    problems.push(invalidValue(`${path}.message`, message, 'message must not contain line breaks'))
  else if (hasLineBreak(rule.rule.trim()) && message === '')
    problems.push(required(`${path}.message`, 'message must be specified if rule contains line breaks'))
  if (messageExpression && messageExpression.trim() === '')
    problems.push(required(`${path}.messageExpression`, 'messageExpression must be non-empty if specified'))
  problems.push(...checkEnum(`${path}.reason`, reason, reasons))
  if (fieldPath) {
    const report = (text: string) => problems.push(invalidValue(`${path}.fieldPath`, fieldPath, text))
    if (fieldPath.trim() === '') report('fieldPath must be non-empty if specified')
    else if (hasLineBreak(fieldPath)) report('fieldPath must not contain line breaks')
    else if ('problem' in fieldPathSchema(fieldPath, schema)) report('fieldPath must be a valid path')
  }
  return problems
}

function expressionProblem(
  compileError: string | undefined,
  program: CelProgram | undefined,
  features: Features,
): PortabilityProblem | undefined {
  return compileError === undefined
    ? program?.portabilityProblem(features)
    : { message: compileError, isTolerable: false }
}

function compilerProblems(
  compiled: CompiledRule,
  { uncorrelatable }: SchemaLocation,
  path: string,
  features: Features,
): FieldErrors {
  const { rule, usesOldSelf } = compiled
  const problem = expressionProblem(compiled.problem, compiled.program, features)
  const messageProblem = expressionProblem(compiled.messageProblem, compiled.message, features)
  const text = `oldSelf cannot be used on the uncorrelatable portion of the schema within ${uncorrelatable}`
  return collect(
    problem !== undefined && {
      ...invalidValue(`${path}.rule`, rule, problem.message),
      isTolerable: problem.isTolerable,
    },
    messageProblem !== undefined && {
      ...invalidValue(`${path}.messageExpression`, rule, `messageExpression ${messageProblem.message}`),
      isTolerable: messageProblem.isTolerable,
    },
    usesOldSelf && uncorrelatable !== undefined && invalidValue(`${path}.rule`, rule.rule, text),
    !usesOldSelf &&
      rule.optionalOldSelf !== undefined &&
      invalidValue(
        `${path}.optionalOldSelf`,
        rule.optionalOldSelf,
        'may not be set if oldSelf is not used in rule',
      ),
  )
}
