/**
 * Validates a pod's tolerations, affinity and topology spread constraints.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import type { Features } from '../features.ts'
import {
  checkEach,
  checkEnum,
  checkText,
  collect,
  type FieldErrors,
  requireEnum,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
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
} from '../types.ts'

const effects = ['NoExecute', 'NoSchedule', 'PreferNoSchedule']
const nodeOperators = ['DoesNotExist', 'Exists', 'Gt', 'In', 'Lt', 'NotIn']
const inclusionPolicies = ['Honor', 'Ignore']
const spreadActions = ['DoNotSchedule', 'ScheduleAnyway']
const hard = 'requiredDuringSchedulingIgnoredDuringExecution'
const soft = 'preferredDuringSchedulingIgnoredDuringExecution'

export function validateTolerations(
  tolerations: readonly Toleration[] | undefined,
  field: string,
): FieldErrors {
  return checkEach(
    field,
    tolerations,
    (at, { key = '', operator = '', value = '', effect = '', tolerationSeconds }) => {
      const text = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
      return collect(
        checkText(`${at}.key`, key || undefined, qualifiedNameProblems),
        key === '' && operator !== 'Exists' && invalidValue(`${at}.operator`, operator, text),
        tolerationSeconds !== undefined &&
          effect !== 'NoExecute' &&
          invalidValue(`${at}.effect`, effect, "effect must be 'NoExecute' when `tolerationSeconds` is set"),
        (operator === '' || operator === 'Equal') && checkText(`${at}.operator`, value, labelValueProblems),
        operator === 'Exists' &&
          value !== '' &&
          invalidValue(`${at}.operator`, value, "value must be empty when `operator` is 'Exists'"),
        checkEnum(`${at}.operator`, operator || undefined, ['Equal', 'Exists']),
        checkEnum(`${at}.effect`, effect || undefined, effects),
      )
    },
  )
}

function validateRequirement(
  at: string,
  { key = '', operator = '', values = [] }: Partial<NodeSelectorRequirement>,
): FieldErrors {
  const ofLabels = (['In', 'NotIn', 'Exists', 'DoesNotExist'] as const).find((known) => known === operator)
  return collect(
    checkText(`${at}.key`, key, qualifiedNameProblems),
    checkEnum(`${at}.operator`, operator, nodeOperators),
    ofLabels && valueCountProblems(`${at}.values`, ofLabels, values),
    (operator === 'Gt' || operator === 'Lt') &&
      values.length !== 1 &&
      required(`${at}.values`, "must be specified single value when `operator` is 'Lt' or 'Gt'"),
  )
}

function validateNodeSelectorTerm(term: NodeSelectorTerm, at: string): FieldErrors {
  return collect(
    checkEach(`${at}.matchExpressions`, term.matchExpressions, validateRequirement),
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

export function validateNodeAffinity(affinity: NodeAffinity, at: string): FieldErrors {
  return collect(
    affinity[hard] && validateNodeSelector(`${at}.${hard}`, affinity[hard]),
    checkEach(`${at}.${soft}`, affinity[soft], (item, { weight, preference }) =>
      collect(weightProblems(weight, item), validateNodeSelectorTerm(preference ?? {}, `${item}.preference`)),
    ),
  )
}

function weightProblems(weight: number | undefined, at: string): FieldErrors {
  if (weight !== undefined && weight > 0 && weight <= 100) return []
  return [invalidValue(`${at}.weight`, weight ?? 0, 'must be in the range 1-100')]
}

function validatePodAffinityTerm(at: string, term: Partial<PodAffinityTerm> = {}): FieldErrors {
  const { topologyKey, matchLabelKeys, mismatchLabelKeys, labelSelector } = term
  return collect(
    topologyKey
      ? checkText(`${at}.topologyKey`, topologyKey, qualifiedNameProblems)
      : required(`${at}.topologyKey`, 'can not be empty'),
    checkEach(`${at}.namespaces`, term.namespaces, (field, name) =>
      checkText(field, name, dns1123LabelProblems),
    ),
    labelKeyProblems(`${at}.matchLabelKeys`, matchLabelKeys, labelSelector),
    labelKeyProblems(`${at}.mismatchLabelKeys`, mismatchLabelKeys, labelSelector),
    overlapProblems(at, matchLabelKeys, 'mismatchLabelKeys', mismatchLabelKeys ?? []),
    validateLabelSelector(labelSelector, `${at}.labelSelector`),
    validateLabelSelector(term.namespaceSelector, `${at}.namespaceSelector`),
  )
}

function validatePodAffinity(affinity: Affinity['podAffinity'], at: string): FieldErrors {
  return collect(
    checkEach(`${at}.${hard}`, affinity?.[hard], validatePodAffinityTerm),
    checkEach(`${at}.${soft}`, affinity?.[soft], (item, { weight, podAffinityTerm }) =>
      collect(
        weightProblems(weight, item),
        validatePodAffinityTerm(`${item}.podAffinityTerm`, podAffinityTerm),
      ),
    ),
  )
}

export function validateAffinity(affinity: Affinity | undefined, field: string): FieldErrors {
  if (affinity === undefined) return []
  return collect(
    affinity.nodeAffinity && validateNodeAffinity(affinity.nodeAffinity, `${field}.nodeAffinity`),
    validatePodAffinity(affinity.podAffinity, `${field}.podAffinity`),
    validatePodAffinity(affinity.podAntiAffinity, `${field}.podAntiAffinity`),
  )
}

export function validateTopologySpread(
  constraints: readonly TopologySpreadConstraint[] | undefined,
  field: string,
  features: Features,
): FieldErrors {
  return checkEach(field, constraints, (at, constraint: Partial<TopologySpreadConstraint>) => {
    const { maxSkew = 0, minDomains = 1, topologyKey, labelSelector, matchLabelKeys } = constraint
    const keys = tryLabelSelectorFrom(labelSelector)?.requirements.map(({ key }) => key) ?? []
    // With this gate, the merge has already added each key to the selector once, so only a second occurrence
    // is a conflict.
    const selected = features.gates.MatchLabelKeysInPodTopologySpreadSelectorMerge
      ? keys.filter((key, index) => keys.indexOf(key) < index)
      : keys
    return collect(
      maxSkew <= 0 && invalidValue(`${at}.maxSkew`, maxSkew, 'must be greater than zero'),
      !topologyKey && required(`${at}.topologyKey`, 'can not be empty'),
      checkEnum(`${at}.whenUnsatisfiable`, constraint.whenUnsatisfiable ?? '', spreadActions),
      minDomains <= 0 && invalidValue(`${at}.minDomains`, minDomains, 'must be greater than zero'),
      checkEnum(`${at}.nodeAffinityPolicy`, constraint.nodeAffinityPolicy, inclusionPolicies),
      checkEnum(`${at}.nodeTaintsPolicy`, constraint.nodeTaintsPolicy, inclusionPolicies),
      labelKeyProblems(`${at}.matchLabelKeys`, matchLabelKeys, labelSelector),
      overlapProblems(at, matchLabelKeys, 'labelSelector', selected),
      validateLabelSelector(labelSelector, `${at}.labelSelector`),
    )
  })
}

/** Validates the required node selector of a pod or volume. */
export function validateNodeSelector(at: string, { nodeSelectorTerms: terms }: NodeSelector): FieldErrors {
  const field = `${at}.nodeSelectorTerms`
  if (!terms?.length) return [required(field, 'must have at least one node selector term')]
  return checkEach(field, terms, (itemPath, term) =>
    collect(
      validateNodeSelectorTerm(term, itemPath),
      checkEach(`${itemPath}.matchExpressions`, term.matchExpressions, valueProblems),
    ),
  )
}

function valueProblems(at: string, { values }: NodeSelectorRequirement): FieldErrors {
  return checkEach(`${at}.values`, values, (field, value) => checkText(field, value, labelValueProblems))
}

function labelKeyProblems(
  field: string,
  keys: readonly string[] | undefined,
  selector: LabelSelector | undefined,
): FieldErrors {
  if (keys && !selector) return [forbiddenField(field, 'must not be specified when labelSelector is not set')]
  return checkEach(field, keys, (at, key) => checkText(at, key, qualifiedNameProblems))
}

function overlapProblems(
  at: string,
  keys: readonly string[] | undefined,
  other: string,
  otherKeys: readonly string[],
): FieldErrors {
  return checkEach(`${at}.matchLabelKeys`, keys, (field, key) =>
    otherKeys.includes(key) ? [invalidValue(field, key, `exists in both matchLabelKeys and ${other}`)] : [],
  )
}
