/**
 * Computes a CRD's accepted names and conditions.
 *
 *     requested names ──no conflict──▶ NamesAccepted ──▶ Established
 *
 * Each name is accepted unless another CRD or a built-in resource in the group uses it. An established CRD
 * stays established, even if it later requests a conflicting name.
 * Source: apiextensions-apiserver
 * pkg/controller/{status/naming_controller,establish/establishing_controller}.go.
 */
import {
  approvalOf,
  invalidApproval,
  missingApproval,
} from '../../lib/api/apiextensions/definition-validation.ts'
import { findCondition, isConditionTrue, setCondition } from '../../lib/api/meta/conditions.ts'
import { deepEqual, withFields } from '../../lib/api/meta/json.ts'
import type {
  CustomResourceDefinition,
  CustomResourceDefinitionCondition,
  CustomResourceDefinitionNames,
  CustomResourceDefinitionStatus,
} from '../../lib/api/types.ts'

const noNames: CustomResourceDefinitionNames = { kind: '', plural: '' }

interface Taken {
  readonly resources: ReadonlySet<string>
  readonly kinds: ReadonlySet<string>
}

/** Collects the names in use. */
function takenBy(names: readonly CustomResourceDefinitionNames[]): Taken {
  return {
    resources: new Set(
      names.flatMap(({ plural, singular = '', shortNames = [] }) => [plural, singular, ...shortNames]),
    ),
    kinds: new Set(names.flatMap(({ kind, listKind = '' }) => [kind, listKind])),
  }
}

interface Accepted {
  readonly names: CustomResourceDefinitionNames
  readonly condition: CustomResourceDefinitionCondition
}

/** Accepts each requested name that is not already in use. */
export function acceptNames(
  definition: CustomResourceDefinition,
  others: readonly CustomResourceDefinitionNames[],
): Accepted {
  const { names: wanted } = definition.spec
  const held = definition.status?.acceptedNames ?? noNames
  const taken = takenBy(others)
  const problems: { readonly reason: string; readonly message: string }[] = []
  const accept = (name: string, own: string, used: ReadonlySet<string>, reason: string): string => {
    if (name === own || !used.has(name)) return name
    problems.push({ reason, message: `${JSON.stringify(name)} is already in use` })
    return own
  }
  const plural = accept(wanted.plural, held.plural, taken.resources, 'PluralConflict')
  const singular = accept(wanted.singular ?? '', held.singular ?? '', taken.resources, 'SingularConflict')
  const ours = new Set([...(held.shortNames ?? []), held.plural, held.singular])
  const foreign = (wanted.shortNames ?? []).filter((name) => !ours.has(name) && taken.resources.has(name))
  if (foreign.length > 0) {
    const texts = foreign.map((name) => `${JSON.stringify(name)} is already in use`)
    const message = texts.length === 1 ? texts.join('') : `[${texts.join(', ')}]`
    problems.push({ reason: 'ShortNamesConflict', message })
  }
  const kind = accept(wanted.kind, held.kind, taken.kinds, 'KindConflict')
  const listKind = accept(wanted.listKind ?? '', held.listKind ?? '', taken.kinds, 'ListKindConflict')
  const names = withFields<CustomResourceDefinitionNames>(
    { plural, kind, singular, listKind },
    { shortNames: foreign.length > 0 ? held.shortNames : wanted.shortNames, categories: wanted.categories },
  )
  const problem = problems.at(-1)
  if (problem !== undefined)
    return { names, condition: { type: 'NamesAccepted', status: 'False', ...problem } }
  const condition = { reason: 'NoConflicts', message: 'no conflicts found' }
  return { names, condition: { type: 'NamesAccepted', status: 'True', ...condition } }
}

function establishedCondition(
  status: CustomResourceDefinitionStatus | undefined,
  areNamesAccepted: boolean,
): CustomResourceDefinitionCondition {
  const known = findCondition(status?.conditions, 'Established')
  if (known?.status === 'True') return known
  return areNamesAccepted
    ? {
        type: 'Established',
        status: 'True',
        reason: 'InitialNamesAccepted',
        message: 'the initial names have been accepted',
      }
    : {
        type: 'Established',
        status: 'False',
        reason: 'NotAccepted',
        message: 'not all names are accepted',
      }
}

function approvalCondition(
  definition: CustomResourceDefinition,
): readonly CustomResourceDefinitionCondition[] {
  const { state, text } = approvalOf(definition)
  const withCondition = (status: string, reason: string, message: string) => [
    { type: 'KubernetesAPIApprovalPolicyConformant', status, reason, message },
  ]
  switch (state) {
    case 'unneeded':
      return []
    case 'missing':
      return withCondition('False', 'MissingAnnotation', missingApproval)
    case 'invalid':
      return withCondition('False', 'InvalidAnnotation', invalidApproval)
    case 'unapproved':
      return withCondition('False', 'UnapprovedAPI', `not approved: ${JSON.stringify(text)}`)
    case 'approved':
      return withCondition('True', 'ApprovedAnnotation', `approved in ${text}`)
  }
}

/** Computes the desired status from the names in use. Returns the same reference if nothing changed. */
export function plannedStatus(
  definition: CustomResourceDefinition,
  others: readonly CustomResourceDefinitionNames[],
  now: string,
): CustomResourceDefinitionStatus {
  const { status = {} } = definition
  const { names, condition } = acceptNames(definition, others)
  const wanted = [
    condition,
    establishedCondition(status, condition.status === 'True'),
    ...approvalCondition(definition),
  ]
  const conditions = wanted.reduce<readonly CustomResourceDefinitionCondition[]>(
    (list, next) => setCondition(list, next, now),
    status.conditions ?? [],
  )
  const next = { ...status, acceptedNames: names, conditions }
  return deepEqual(next, status) ? status : next
}

export function isDefinitionServed({ status }: CustomResourceDefinition): boolean {
  return (
    isConditionTrue(status?.conditions, 'NamesAccepted') || isConditionTrue(status?.conditions, 'Established')
  )
}
