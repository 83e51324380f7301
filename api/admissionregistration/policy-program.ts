/**
 * An admission policy's expressions, compiled: for its validation, its evaluation and its type check.
 *
 * `variables.x` is what the expression named x gives; each may use those before it. Source: k8s.io/apiserver
 * pkg/admission/plugin/cel/composition.go, pkg/admission/plugin/policy/validating/plugin.go (compilePolicy).
 */
import { compile, type Program } from '../cel/program.ts'
import { bool, type CelType, dyn, nullType, objectOf, string } from '../cel/types.ts'
import type { ValidatingAdmissionPolicySpec, Validation, Variable } from '../types.ts'
import { compileCondition, namespaceType, requestVariableTypes } from './expressions.ts'

export type PolicySpec = Pick<
  ValidatingAdmissionPolicySpec,
  'failurePolicy' | 'matchConditions' | 'matchConstraints' | 'paramKind' | 'variables'
>

export type VariableTypes = ReadonlyMap<string, CelType>

export interface NamedProgram {
  readonly name: string
  readonly program: Program
}

export interface ValidationProgram {
  readonly validation: Validation
  readonly program: Program
  readonly message: Program | undefined
}

/** What both sorts of policy evaluate before their own expressions. */
export interface PolicyPreamble {
  readonly conditions: readonly NamedProgram[]
  readonly variables: readonly NamedProgram[]
}

export interface PolicyProgram extends PolicyPreamble {
  readonly validations: readonly ValidationProgram[]
  readonly auditAnnotations: readonly NamedProgram[]
}

/** Types that are known of objects and parameters; `dyn` where they are not. */
export interface PolicyTypes {
  readonly object?: CelType | undefined
  readonly params?: CelType | undefined
}

/** What a policy's expressions may name, but for `variables`. */
export function policyVariableTypes(
  spec: Pick<ValidatingAdmissionPolicySpec, 'paramKind'>,
  known: PolicyTypes = {},
): VariableTypes {
  const types = new Map(requestVariableTypes)
  types.set('namespaceObject', namespaceType)
  if (known.object !== undefined) types.set('object', known.object).set('oldObject', known.object)
  if (spec.paramKind !== undefined) types.set('params', known.params ?? dyn)
  return types
}

/** The scope with `variables` as an object of the fields that are there so far. */
function withVariables(types: VariableTypes, variables: readonly NamedProgram[]): VariableTypes {
  const fields = Object.fromEntries(variables.map(({ name, program }) => [name, program.type]))
  return new Map([...types, ['variables', objectOf('kubernetes.variables', fields)]])
}

/** Compiles variables in their order. @throws CompileError of the first that cannot be */
export function compileVariables(
  variables: readonly Variable[] | undefined,
  types: VariableTypes,
): { readonly programs: readonly NamedProgram[]; readonly types: VariableTypes } {
  const programs: NamedProgram[] = []
  for (const { name, expression } of variables ?? []) {
    programs.push({ name, program: compile(expression, { variables: withVariables(types, programs) }) })
  }
  return { programs, types: withVariables(types, programs) }
}

/** A messageExpression, which may not ask the authorizer. @throws CompileError */
export function compileMessage(expression: string, types: VariableTypes): Program {
  const variables = new Map([...types].filter(([name]) => name !== 'authorizer'))
  return compile(expression, { variables, resultTypes: [string] })
}

/** The value of an audit annotation: a text, or null for none. @throws CompileError */
export function compileAnnotation(expression: string, types: VariableTypes): Program {
  return compile(expression, { variables: types, resultTypes: [string, nullType] })
}

/** `types` is what the policy's own expressions may name. @throws CompileError */
export function compilePreamble(spec: PolicySpec): PolicyPreamble & { readonly types: VariableTypes } {
  const base = policyVariableTypes(spec)
  const { programs, types } = compileVariables(spec.variables, base)
  const conditions = (spec.matchConditions ?? []).map(({ name, expression }) => ({
    name,
    program: compileCondition(expression, base),
  }))
  return { conditions, variables: programs, types }
}

/** Everything that a validating policy evaluates. @throws CompileError */
export function compilePolicy(spec: ValidatingAdmissionPolicySpec): PolicyProgram {
  const { types, ...preamble } = compilePreamble(spec)
  return {
    ...preamble,
    validations: (spec.validations ?? []).map((validation) => ({
      validation,
      program: compile(validation.expression, { variables: types, resultTypes: [bool] }),
      message:
        (validation.messageExpression ?? '') === ''
          ? undefined
          : compileMessage(validation.messageExpression ?? '', types),
    })),
    auditAnnotations: (spec.auditAnnotations ?? []).map(({ key, valueExpression }) => ({
      name: key,
      program: compileAnnotation(valueExpression, types),
    })),
  }
}
