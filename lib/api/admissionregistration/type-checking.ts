/**
 * Type-checks a policy's expressions against the kinds that it matches. Errors are reported as warnings in
 * the policy's status and do not affect enforcement.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/policy/validating/typechecking.go.
 */
import { CompileError } from '../cel/errors.ts'
import { compile } from '../cel/program.ts'
import type { CelType } from '../cel/types.ts'
import type { ValidatingAdmissionPolicy, ValidatingAdmissionPolicySpec } from '../types.ts'
import { policyVariableTypes, variableScope } from './policy-program.ts'

/** At most this many types are checked. */
const typesMax = 10

export interface NamedResource {
  readonly group: string
  readonly version: string
  /** The plural resource name. */
  readonly resource: string
}

export interface ResourceType extends NamedResource {
  readonly kind: string
  readonly type: CelType
}

export interface TypeCheckWarning {
  readonly fieldRef: string
  readonly warning: string
}

const isPlain = (text: string): boolean => !text.includes('*')

/** The resources that a policy lists explicitly. Rules with wildcards are skipped. */
export function namedResources({
  matchConstraints,
}: ValidatingAdmissionPolicySpec): readonly NamedResource[] {
  const found = new Map<string, NamedResource>()
  for (const { apiGroups = [], apiVersions = [], resources = [] } of matchConstraints?.resourceRules ?? []) {
    if (![...apiGroups, ...apiVersions].every(isPlain)) continue
    for (const resource of resources.filter((name) => isPlain(name) && !name.includes('/'))) {
      for (const group of apiGroups) {
        for (const version of apiVersions)
          found.set(`${group}/${version}/${resource}`, { group, version, resource })
      }
    }
  }
  return [...found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, resource]) => resource)
}

/** Returns a function that gives an expression's problem with this type, or '' if it has none. */
function checkerOf(
  spec: ValidatingAdmissionPolicySpec,
  { group, version, kind, type }: ResourceType,
): (expression: string) => string {
  const problemOf = (check: () => unknown): string => {
    try {
      check()
      return ''
    } catch (error) {
      if (!(error instanceof CompileError)) throw error
      return `${group}/${version}, Kind=${kind}: ${error.message}\n`
    }
  }
  const { types, add } = variableScope(policyVariableTypes(spec, { object: type }))
  const ofVariables = problemOf(() => spec.variables?.forEach(add))
  return (expression) => ofVariables || problemOf(() => compile(expression, { variables: types }))
}

/** Type-checks a policy's validations against the given types and returns warnings by field. */
export function typeWarnings(
  { spec = {} }: ValidatingAdmissionPolicy,
  objects: readonly ResourceType[],
): readonly TypeCheckWarning[] {
  const checkers = objects.slice(0, typesMax).map((object) => checkerOf(spec, object))
  const warn = (fieldRef: string, expression: string | undefined): readonly TypeCheckWarning[] => {
    if ((expression ?? '') === '') return []
    const problems = checkers.map((check) => check(expression ?? ''))
    const warning = problems.filter((problem) => problem !== '').join('\n')
    return warning === '' ? [] : [{ fieldRef, warning }]
  }
  return (spec.validations ?? []).flatMap(({ expression, messageExpression }, index) => [
    ...warn(`spec.validations[${index}].expression`, expression),
    ...warn(`spec.validations[${index}].messageExpression`, messageExpression),
  ])
}
