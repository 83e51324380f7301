/**
 * Validates custom resources on create and update.
 *
 * The order matches upstream: schema, scale subresource fields, embedded resources, list types, CEL rules.
 * CEL rules are skipped after an error that could make them misbehave, such as a wrong type.
 *
 * Source: apiextensions-apiserver pkg/registry/customresource/{strategy,status_strategy,validator}.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import type { Features } from '../features.ts'
import type { CostListener, KubeObject } from '../kind.ts'
import type { FieldError, FieldErrorType } from '../meta/field-error.ts'
import { invalidValue } from '../meta/field-error.ts'
import { isInteger } from '../meta/int64.ts'
import { valueAt } from '../meta/json.ts'
import type { CustomResourceSubresourceScale } from '../types.ts'
import { embeddedProblems } from './embedded-resources.ts'
import { ownProperty, type CrdSchema } from './json-schema.ts'
import { listProblems } from './list-validation.ts'
import { reachesRules, celRuleProblems } from './rules.ts'
import { valueProblems } from './value-validation.ts'

export interface CustomRules {
  readonly schema: CrdSchema
  readonly features: Features
  readonly scale: CustomResourceSubresourceScale | undefined
  /** Validate only this part against the schema, because nothing else changed. */
  readonly part?: 'status'
  readonly onCost?: CostListener | undefined
}

export function customResourceProblems(object: KubeObject, rules: CustomRules): readonly FieldError[] {
  const { schema, scale } = rules
  const problems = [
    ...valueProblems(object, schema, ''),
    ...scaleProblems(object, scale, ['specReplicasPath', 'statusReplicasPath']),
    ...embeddedProblems(object, schema, ''),
    ...listProblems(object, schema, ''),
  ]
  return withRules(problems, rules, () => celRuleProblems(object, schema, undefined, rules.onCost))
}

/** Validates an update with ratcheting: errors in unchanged values are ignored. */
export function updateProblems(
  next: KubeObject,
  previous: KubeObject,
  rules: CustomRules,
): readonly FieldError[] {
  const { schema, scale, part } = rules
  const lists = listProblems(next, schema, '')
  const problems = [
    ...(part === undefined
      ? valueProblems(next, schema, '', { value: previous })
      : partProblems(next, previous, schema, part)),
    ...scaleProblems(
      next,
      scale,
      part === undefined ? ['specReplicasPath', 'statusReplicasPath'] : ['statusReplicasPath'],
    ),
    ...(part === undefined ? embeddedProblems(next, schema, '') : []),
    ...(lists.length > 0 && listProblems(previous, schema, '').length > 0 ? [] : lists),
  ]
  return withRules(problems, rules, () => celRuleProblems(next, schema, previous, rules.onCost))
}

function partProblems(
  next: KubeObject,
  previous: KubeObject,
  schema: CrdSchema,
  part: 'status',
): readonly FieldError[] {
  const own = ownProperty(schema, part)
  if (own === undefined || next[part] === undefined) return []
  return valueProblems(next[part], own, part, { value: previous[part] ?? null })
}

/** Error types that prevent CEL rules from running, because rules assume a well-formed value. */
const blocking: ReadonlySet<FieldErrorType> = new Set<FieldErrorType>([
  'FieldValueNotSupported',
  'FieldValueRequired',
  'FieldValueTooLong',
  'FieldValueTooMany',
  'FieldValueTypeInvalid',
])

function withRules(
  problems: readonly FieldError[],
  { schema, features }: CustomRules,
  run: () => readonly FieldError[],
): readonly FieldError[] {
  if (!reachesRules(schema)) return problems
  if (!problems.some(({ type }) => blocking.has(type))) return [...problems, ...run()]
  const text =
    'some validation rules were not checked because the object was invalid; correct the existing errors to complete validation'
  return [...problems, invalidValue('<nil>', features.minor < 34 ? 'null' : null, text)]
}

const replicasMax = 2 ** 31 - 1

function scaleProblems(
  object: KubeObject,
  scale: CustomResourceSubresourceScale | undefined,
  paths: readonly ('specReplicasPath' | 'statusReplicasPath')[],
): readonly FieldError[] {
  if (scale === undefined) return []
  return paths
    .map((name) => {
      const path = scale[name]
      const value = valueAt(object, path.replace(/^\./, '').split('.'))
      if (value === undefined) return undefined
      if (!isInteger(value))
        return invalidValue(path, value, `${path} accessor error: ${JSON.stringify(value)} is not an int64`)
      if (value < 0) return invalidValue(path, value, 'should be a non-negative integer')
      if (value > replicasMax)
        return invalidValue(path, value, `should be less than or equal to ${replicasMax}`)
      return undefined
    })
    .filter(isDefined)
}
