/**
 * A pod's inter-pod affinity terms, parsed once into selectors and topology keys.
 * Source: kube-scheduler framework `AffinityTerm`; KEP-3633 (matchLabelKeys).
 */
import {
  isEverything,
  labelSelectorFrom,
  matchesLabels,
  nothingSelector,
  type Requirement,
  type Selector,
  SelectorError,
} from '../../lib/api/meta/selector.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import type { LabelSelector, PodAffinityTerm } from '../../lib/api/types.ts'

export interface AffinityTerm {
  readonly topologyKey: string
  readonly selector: Selector
  /** The listed namespaces. Defaults to the pod's own if the term has no namespace selector either. */
  readonly namespaces: ReadonlySet<string>
  /** Selects additional namespaces. */
  readonly namespaceSelector: Selector
}

export interface WeightedTerm {
  readonly term: AffinityTerm
  /** Negative for anti-affinity. */
  readonly weight: number
}

export interface AffinityTerms {
  readonly required: readonly AffinityTerm[]
  readonly requiredAnti: readonly AffinityTerm[]
  /** Preferred affinity and anti-affinity. */
  readonly preferred: readonly WeightedTerm[]
}

export const noTerms: AffinityTerms = { required: [], requiredAnti: [], preferred: [] }

/** The terms of a pod; the shared `noTerms` when it has none. */
export function affinityTermsOf(pod: Pod): AffinityTerms {
  const { podAffinity, podAntiAffinity } = pod.spec.affinity ?? {}
  if (podAffinity === undefined && podAntiAffinity === undefined) return noTerms
  const parse = (term: PodAffinityTerm) => parseTerm(term, pod)
  const weighted =
    (sign: 1 | -1) => (entry: { readonly weight: number; readonly podAffinityTerm: PodAffinityTerm }) => ({
      term: parse(entry.podAffinityTerm),
      weight: sign * entry.weight,
    })
  return {
    required: (podAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []).map(parse),
    requiredAnti: (podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []).map(parse),
    preferred: [
      ...(podAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map(weighted(1)),
      ...(podAntiAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map(weighted(-1)),
    ],
  }
}

/**
 * Whether the term matches `other`. `labelsOf` returns a namespace's labels, or undefined if it is unknown.
 */
export function termMatchesPod(
  term: AffinityTerm,
  other: { readonly namespace: string; readonly labels: Readonly<Record<string, string>> },
  labelsOf: (namespace: string) => Readonly<Record<string, string>> | undefined,
): boolean {
  const { namespaces, namespaceSelector, selector } = term
  const isNamespaceSelected =
    namespaces.has(other.namespace) ||
    isEverything(namespaceSelector) ||
    (namespaceSelector.nothing !== true && matchesLabels(namespaceSelector, labelsOf(other.namespace) ?? {}))
  return isNamespaceSelected && matchesLabels(selector, other.labels)
}

function parseTerm(term: PodAffinityTerm, pod: Pod): AffinityTerm {
  const { namespaces = [], namespaceSelector } = term
  const isOwnNamespace = namespaces.length === 0 && namespaceSelector === undefined
  return {
    topologyKey: term.topologyKey,
    selector: withOwnLabels(selectorOf(term.labelSelector), term, pod),
    namespaces: new Set(isOwnNamespace ? [pod.metadata.namespace] : namespaces),
    namespaceSelector: selectorOf(namespaceSelector),
  }
}

/** An invalid selector matches nothing, so that one bad pod cannot block scheduling. */
function selectorOf(selector: LabelSelector | undefined): Selector {
  try {
    return labelSelectorFrom(selector)
  } catch (error) {
    if (error instanceof SelectorError) return nothingSelector
    throw error
  }
}

/** Applies matchLabelKeys and mismatchLabelKeys. */
function withOwnLabels(selector: Selector, term: PodAffinityTerm, pod: Pod): Selector {
  const more: Requirement[] = []
  const add = (keys: readonly string[] | undefined, operator: 'in' | 'notin') => {
    for (const key of keys ?? []) {
      const value = pod.metadata.labels?.[key]
      if (value !== undefined) more.push({ key, operator, values: [value] })
    }
  }
  add(term.matchLabelKeys, 'in')
  add(term.mismatchLabelKeys, 'notin')
  return more.length === 0 ? selector : { ...selector, requirements: [...selector.requirements, ...more] }
}
