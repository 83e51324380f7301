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
import { compileVariables, policyVariableTypes } from './policy-program.ts'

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

export interface ExpressionWarning {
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

function problemOf(spec: ValidatingAdmissionPolicySpec, expression: string, object: ResourceType): string {
  try {
    const base = policyVariableTypes(spec, { object: object.type })
    compile(expression, { variables: compileVariables(spec.variables, base).types })
    return ''
  } catch (error) {
    if (!(error instanceof CompileError)) throw error
    const { group, version, kind } = object
    return `${group}/${version}, Kind=${kind}: ${error.message}\n`
  }
}

/** Type-checks a policy's validations against the given types and returns warnings by field. */
export function typeWarnings(
  { spec = {} }: ValidatingAdmissionPolicy,
  objects: readonly ResourceType[],
): readonly ExpressionWarning[] {
  const warn = (fieldRef: string, expression: string | undefined): readonly ExpressionWarning[] => {
    if ((expression ?? '') === '') return []
    const problems = objects.slice(0, typesMax).map((object) => problemOf(spec, expression ?? '', object))
    const warning = problems.filter((problem) => problem !== '').join('\n')
    return warning === '' ? [] : [{ fieldRef, warning }]
  }
  return (spec.validations ?? []).flatMap(({ expression, messageExpression }, index) => [
    ...warn(`spec.validations[${index}].expression`, expression),
    ...warn(`spec.validations[${index}].messageExpression`, messageExpression),
  ])
}
