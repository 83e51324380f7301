/**
 * Compiles the expressions of an admission policy for validation, evaluation and type checking.
 *
 * `variables.x` is the value of the expression named x. A variable can refer only to earlier variables.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/cel/composition.go,
 * pkg/admission/plugin/policy/validating/plugin.go (compilePolicy).
 */
import { compile, type CelProgram } from '../cel/program.ts'
import { bool, type CelType, dyn, listOf, mapOf, nullType, type ObjectField, string } from '../cel/types.ts'
import type { ValidatingAdmissionPolicySpec, Validation, Variable } from '../types.ts'
import { compileMatchCondition, namespaceType, requestVariableTypes } from './expressions.ts'

export type PolicySpec = Pick<
  ValidatingAdmissionPolicySpec,
  'failurePolicy' | 'matchConditions' | 'matchConstraints' | 'paramKind' | 'variables'
>

export type VariableTypes = ReadonlyMap<string, CelType>

export interface NamedProgram {
  readonly name: string
  readonly program: CelProgram
}

export interface ValidationProgram {
  readonly validation: Validation
  readonly program: CelProgram
  readonly message: CelProgram | undefined
}

/** The expressions that both validating and mutating policies evaluate first. */
export interface PolicyPreamble {
  readonly conditions: readonly NamedProgram[]
  readonly variables: readonly NamedProgram[]
}

export interface PolicyProgram extends PolicyPreamble {
  readonly validations: readonly ValidationProgram[]
  readonly auditAnnotations: readonly NamedProgram[]
}

/** The types of the object and the params, or `dyn` if unknown. */
export interface PolicyTypes {
  readonly object?: CelType | undefined
  readonly params?: CelType | undefined
}

/** The variables available to a policy's expressions, except `variables`. */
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

export interface VariableScope {
  /** Includes `variables`, with one field for each variable that has been added so far. */
  readonly types: VariableTypes
  /** @throws CompileError, after which the variable has the type `dyn` */
  add(variable: Variable): CelProgram
}

export function variableScope(base: VariableTypes): VariableScope {
  const fields = new Map<string, ObjectField>()
  const types = new Map(base).set('variables', { kind: 'object', name: 'kubernetes.variables', fields })
  return {
    types,
    add: ({ name, expression }) => {
      let program: CelProgram | undefined
      try {
        program = compile(expression, { variables: types })
        return program
      } finally {
        fields.set(name, { name, type: declaredType(program?.type ?? dyn) })
      }
    },
  }
}

/**
 * Returns the type that Kubernetes declares for a variable. Scalars, lists and maps keep their types, and
 * everything else becomes `dyn`.
 */
function declaredType(type: CelType): CelType {
  if (type.kind === 'list') return listOf(declaredType(type.element))
  if (type.kind === 'map') return mapOf(declaredType(type.key), declaredType(type.value))
  return ['object', 'opaque', 'optional', 'parameter', 'type'].includes(type.kind) ? dyn : type
}

/** Compiles a messageExpression, which has no access to `authorizer`. @throws CompileError */
export function compileMessage(expression: string, types: VariableTypes): CelProgram {
  const variables = new Map([...types].filter(([name]) => name !== 'authorizer'))
  return compile(expression, { variables, resultTypes: [string] })
}

/** Compiles an audit annotation, which returns a string, or null to omit it. @throws CompileError */
export function compileAnnotation(expression: string, types: VariableTypes): CelProgram {
  return compile(expression, { variables: types, resultTypes: [string, nullType] })
}

/** The returned `types` is the scope for the policy's remaining expressions. @throws CompileError */
export function compilePreamble(spec: PolicySpec): PolicyPreamble & { readonly types: VariableTypes } {
  const base = policyVariableTypes(spec)
  const { types, add } = variableScope(base)
  const variables = (spec.variables ?? []).map((variable) => ({
    name: variable.name,
    program: add(variable),
  }))
  const conditions = (spec.matchConditions ?? []).map(({ name, expression }) => ({
    name,
    program: compileMatchCondition(expression, base),
  }))
  return { conditions, variables, types }
}

/** Compiles all expressions of a validating policy. @throws CompileError */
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
