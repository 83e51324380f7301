/**
 * Validates a pod's tolerations, affinity and topology spread constraints.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import type { Features } from '../features.ts'
import { checkEach, checkEnum, checkText, collect, type Problems, requireEnum } from '../meta/field-checks.ts'
import { type FieldError, forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { validateLabelSelector, valueCountProblems } from '../meta/label-selector-validation.ts'
import {
  dns1123LabelProblems,
  dns1123SubdomainProblems,
  labelValueProblems,
  qualifiedNameProblems,
} from '../meta/names.ts'
import { tryLabelSelectorFrom } from '../meta/selector.ts'
import type {
  Affinity,
  LabelSelector,
  NodeAffinity,
  NodeSelector,
  NodeSelectorRequirement,
  NodeSelectorTerm,
  PodAffinityTerm,
  Toleration,
  TopologySpreadConstraint,
  WeightedPodAffinityTerm,
} from '../types.ts'

const effects = ['NoExecute', 'NoSchedule', 'PreferNoSchedule']
const nodeOperators = ['DoesNotExist', 'Exists', 'Gt', 'In', 'Lt', 'NotIn']
const inclusionPolicies = ['Honor', 'Ignore']
const spreadActions = ['DoNotSchedule', 'ScheduleAnyway']

export function validateTolerations(
  tolerations: readonly Toleration[] | undefined,
  field: string,
): FieldError[] {
  return (tolerations ?? []).flatMap((toleration, index) => {
    const at = `${field}[${index}]`
    const { key = '', operator = '', value = '', effect = '', tolerationSeconds } = toleration
    const problems: FieldError[] = []
    if (key !== '')
      problems.push(...qualifiedNameProblems(key).map((text) => invalidValue(`${at}.key`, key, text)))
    else if (operator !== 'Exists') {
      problems.push(
        invalidValue(
          `${at}.operator`,
          operator,
          'operator must be Exists when `key` is empty, which means "match all values and all keys"',
        ),
      )
    }
    if (tolerationSeconds !== undefined && effect !== 'NoExecute') {
      problems.push(
        invalidValue(`${at}.effect`, effect, "effect must be 'NoExecute' when `tolerationSeconds` is set"),
      )
    }
    if (operator === '' || operator === 'Equal') {
      problems.push(...labelValueProblems(value).map((text) => invalidValue(`${at}.operator`, value, text)))
    } else if (operator === 'Exists') {
      if (value !== '')
        problems.push(
          invalidValue(`${at}.operator`, value, "value must be empty when `operator` is 'Exists'"),
        )
    } else problems.push(notSupported(`${at}.operator`, operator, ['Equal', 'Exists']))
    if (effect !== '' && !effects.includes(effect))
      problems.push(notSupported(`${at}.effect`, effect, effects))
    return problems
  })
}

function validateRequirement(requirement: NodeSelectorRequirement, at: string): FieldError[] {
  const values = requirement.values ?? []
  const problems = qualifiedNameProblems(requirement.key ?? '').map((text) =>
    invalidValue(`${at}.key`, requirement.key, text),
  )
  switch (requirement.operator) {
    case 'In':
    case 'NotIn':
    case 'Exists':
    case 'DoesNotExist':
      return [...problems, ...valueCountProblems(`${at}.values`, requirement.operator, values)]
    case 'Gt':
    case 'Lt':
      if (values.length !== 1)
        problems.push(
          required(`${at}.values`, "must be specified single value when `operator` is 'Lt' or 'Gt'"),
        )
      return problems
    default:
      return [...problems, notSupported(`${at}.operator`, requirement.operator, nodeOperators)]
  }
}

function validateNodeSelectorTerm(term: NodeSelectorTerm, at: string): Problems {
  return collect(
    checkEach(`${at}.matchExpressions`, term.matchExpressions, (field, requirement) =>
      validateRequirement(requirement, field),
    ),
    checkEach(`${at}.matchFields`, term.matchFields, (field, { key, operator, values }) =>
      collect(
        requireEnum(`${field}.key`, key, ['metadata.name']),
        requireEnum(`${field}.operator`, operator, ['In', 'NotIn']),
        values?.length !== 1 &&
          required(
            `${field}.values`,
            "must be only one value when `operator` is 'In' or 'NotIn' for node field selector",
          ),
        checkEach(`${field}.values`, values, (itemPath, name) =>
          checkText(itemPath, name, dns1123SubdomainProblems),
        ),
      ),
    ),
  )
}

export function validateNodeAffinity(affinity: NodeAffinity, at: string): FieldError[] {
  const problems: FieldError[] = []
  const requiredTerms = affinity.requiredDuringSchedulingIgnoredDuringExecution
  if (requiredTerms)
    problems.push(
      ...validateNodeSelector(`${at}.requiredDuringSchedulingIgnoredDuringExecution`, requiredTerms),
    )
  ;(affinity.preferredDuringSchedulingIgnoredDuringExecution ?? []).forEach((term, index) => {
    const item = `${at}.preferredDuringSchedulingIgnoredDuringExecution[${index}]`
    problems.push(
      ...weightProblems(term.weight, item),
      ...validateNodeSelectorTerm(term.preference ?? {}, `${item}.preference`),
    )
  })
  return problems
}

function weightProblems(weight: number | undefined, at: string): FieldError[] {
  if (weight !== undefined && weight > 0 && weight <= 100) return []
  return [invalidValue(`${at}.weight`, weight ?? 0, 'must be in the range 1-100')]
}

function validatePodAffinityTerm(term: PodAffinityTerm | undefined, at: string): FieldError[] {
  const key = term?.topologyKey ?? ''
  const own =
    key === ''
      ? [required(`${at}.topologyKey`, 'can not be empty')]
      : qualifiedNameProblems(key).map((text) => invalidValue(`${at}.topologyKey`, key, text))
  return [
    ...own,
    ...checkEach(`${at}.namespaces`, term?.namespaces, (field, name) =>
      checkText(field, name, dns1123LabelProblems),
    ),
    ...labelKeyProblems(`${at}.matchLabelKeys`, term?.matchLabelKeys, term?.labelSelector),
    ...labelKeyProblems(`${at}.mismatchLabelKeys`, term?.mismatchLabelKeys, term?.labelSelector),
    ...overlapProblems(at, term?.matchLabelKeys, 'mismatchLabelKeys', term?.mismatchLabelKeys ?? []),
    ...validateLabelSelector(term?.labelSelector, `${at}.labelSelector`),
    ...validateLabelSelector(term?.namespaceSelector, `${at}.namespaceSelector`),
  ]
}

interface PodAffinityLike {
  readonly requiredDuringSchedulingIgnoredDuringExecution?: readonly PodAffinityTerm[] | undefined
  readonly preferredDuringSchedulingIgnoredDuringExecution?: readonly WeightedPodAffinityTerm[] | undefined
}

function validatePodAffinity(affinity: PodAffinityLike | undefined, at: string): FieldError[] {
  const hard = (affinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []).flatMap((term, index) =>
    validatePodAffinityTerm(term, `${at}.requiredDuringSchedulingIgnoredDuringExecution[${index}]`),
  )
  const soft = (affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).flatMap((term, index) => {
    const item = `${at}.preferredDuringSchedulingIgnoredDuringExecution[${index}]`
    return [
      ...weightProblems(term.weight, item),
      ...validatePodAffinityTerm(term.podAffinityTerm, `${item}.podAffinityTerm`),
    ]
  })
  return [...hard, ...soft]
}

export function validateAffinity(affinity: Affinity | undefined, field: string): FieldError[] {
  return [
    ...(affinity?.nodeAffinity === undefined
      ? []
      : validateNodeAffinity(affinity.nodeAffinity, `${field}.nodeAffinity`)),
    ...validatePodAffinity(affinity?.podAffinity, `${field}.podAffinity`),
    ...validatePodAffinity(affinity?.podAntiAffinity, `${field}.podAntiAffinity`),
  ]
}

export function validateTopologySpread(
  constraints: readonly TopologySpreadConstraint[] | undefined,
  field: string,
  features: Features,
): FieldError[] {
  return (constraints ?? []).flatMap((constraint, index) => {
    const at = `${field}[${index}]`
    const problems: FieldError[] = []
    if ((constraint.maxSkew ?? 0) <= 0)
      problems.push(invalidValue(`${at}.maxSkew`, constraint.maxSkew ?? 0, 'must be greater than zero'))
    if ((constraint.topologyKey ?? '') === '')
      problems.push(required(`${at}.topologyKey`, 'can not be empty'))
    if (!spreadActions.includes(constraint.whenUnsatisfiable ?? '')) {
      problems.push(
        notSupported(`${at}.whenUnsatisfiable`, constraint.whenUnsatisfiable ?? '', spreadActions),
      )
    }
    if (constraint.minDomains !== undefined && constraint.minDomains <= 0) {
      problems.push(invalidValue(`${at}.minDomains`, constraint.minDomains, 'must be greater than zero'))
    }
    const { labelSelector, matchLabelKeys } = constraint
    const keys = tryLabelSelectorFrom(labelSelector)?.requirements.map(({ key }) => key) ?? []
    // Merging adds each key to the selector once.
    const selected = features.gates.MatchLabelKeysInPodTopologySpreadSelectorMerge
      ? keys.filter((key, index) => keys.indexOf(key) < index)
      : keys
    return collect(
      problems,
      checkEnum(`${at}.nodeAffinityPolicy`, constraint.nodeAffinityPolicy, inclusionPolicies),
      checkEnum(`${at}.nodeTaintsPolicy`, constraint.nodeTaintsPolicy, inclusionPolicies),
      labelKeyProblems(`${at}.matchLabelKeys`, matchLabelKeys, labelSelector),
      overlapProblems(at, matchLabelKeys, 'labelSelector', selected),
      validateLabelSelector(labelSelector, `${at}.labelSelector`),
    )
  })
}

/** Validates the required node selector of a pod or volume. */
export function validateNodeSelector(at: string, { nodeSelectorTerms: terms }: NodeSelector): Problems {
  const field = `${at}.nodeSelectorTerms`
  if (!terms?.length) return [required(field, 'must have at least one node selector term')]
  return checkEach(field, terms, (itemPath, term) =>
    collect(
      validateNodeSelectorTerm(term, itemPath),
      checkEach(`${itemPath}.matchExpressions`, term.matchExpressions, valueProblems),
    ),
  )
}

function valueProblems(at: string, { values }: NodeSelectorRequirement): Problems {
  return checkEach(`${at}.values`, values, (field, value) => checkText(field, value, labelValueProblems))
}

function labelKeyProblems(
  field: string,
  keys: readonly string[] | undefined,
  selector: LabelSelector | undefined,
): Problems {
  if (keys && !selector) return [forbiddenField(field, 'must not be specified when labelSelector is not set')]
  return checkEach(field, keys, (at, key) => checkText(at, key, qualifiedNameProblems))
}

function overlapProblems(
  at: string,
  keys: readonly string[] | undefined,
  other: string,
  otherKeys: readonly string[],
): Problems {
  return checkEach(`${at}.matchLabelKeys`, keys, (field, key) =>
    otherKeys.includes(key) ? [invalidValue(field, key, `exists in both matchLabelKeys and ${other}`)] : [],
  )
}
