/**
 * Validates the rules of a FlowSchema.
 *
 * Source: pkg/apis/flowcontrol/validation.
 */
import type { NonResourcePolicyRule, PolicyRulesWithSubjects, ResourcePolicyRule, Subject } from '../types.ts'
import {
  checkEach,
  checkText,
  collect,
  forbidFields,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, notSupported, required } from '../meta/field-error.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'

const any = '*'
const verbs = ['get', 'list', 'create', 'update', 'delete', 'deletecollection', 'patch', 'watch', 'proxy']
const subjectFields = { User: 'user', Group: 'group', ServiceAccount: 'serviceAccount' } as const

export function flowRuleProblems(at: string, rule: PolicyRulesWithSubjects): FieldErrors {
  const { subjects, resourceRules = [], nonResourceRules = [] } = rule
  return collect(
    !subjects?.length && required(`${at}.subjects`, 'subjects must contain at least one value'),
    checkEach(`${at}.subjects`, subjects, subjectProblems),
    resourceRules.length + nonResourceRules.length === 0 &&
      required(at, 'at least one of resourceRules and nonResourceRules has to be non-empty'),
    checkEach(`${at}.resourceRules`, resourceRules, resourceProblems),
    checkEach(`${at}.nonResourceRules`, nonResourceRules, pathRuleProblems),
  )
}

function subjectProblems(field: string, subject: Subject): FieldErrors {
  const own = Object.entries(subjectFields).find(([kind]) => kind === subject.kind)?.[1]
  if (own === undefined) return [notSupported(`${field}.kind`, subject.kind, Object.keys(subjectFields))]
  const at = `${field}.${own}`
  const account = own === 'serviceAccount' ? subject.serviceAccount : undefined
  return collect(
    Object.entries(subjectFields)
      .filter(([kind]) => kind !== subject.kind)
      .flatMap(([kind, name]) =>
        forbidFields(field, subject, [name], `${name} is forbidden when subject kind is not '${kind}'`),
      ),
    subject[own]
      ? requireText(`${at}.name`, subject[own].name)
      : required(at, `${own} is required when subject kind is '${subject.kind}'`),
    account &&
      account.name !== any &&
      checkText(`${at}.name`, account.name || undefined, dns1123SubdomainProblems),
    account &&
      !account.namespace &&
      required(`${at}.namespace`, 'must specify namespace for service account'),
    checkText(`${at}.namespace`, account?.namespace || undefined, dns1123LabelProblems),
  )
}

/** The list must not be empty. If it contains `*`, that must be the only item. */
function listProblems(
  list: readonly string[] | undefined,
  field: string,
  texts: { readonly empty: string; readonly others: string },
): FieldErrors {
  if (list === undefined || list.length === 0) return [required(field, texts.empty)]
  if (list.length === 1 || !list.includes(any)) return []
  return [invalidValue(field, list, `if '*' is present, must not specify other ${texts.others}`)]
}

function verbProblems(list: readonly string[], field: string): FieldErrors {
  const texts = { empty: 'verbs must contain at least one value', others: 'verbs' }
  const problems = listProblems(list, field, texts)
  if (problems.length > 0 || list.includes(any) || list.every((verb) => verbs.includes(verb))) return problems
  return [notSupported(field, list, verbs)]
}

function resourceProblems(field: string, rule: ResourcePolicyRule): FieldErrors {
  const { namespaces = [], clusterScope } = rule
  const named = namespaces.filter((namespace) => namespace !== any)
  return collect(
    verbProblems(rule.verbs, `${field}.verbs`),
    listProblems(rule.apiGroups, `${field}.apiGroups`, {
      empty: 'resource rules must supply at least one api group',
      others: 'api groups',
    }),
    listProblems(rule.resources, `${field}.resources`, {
      empty: 'resource rules must supply at least one resource',
      others: 'resources',
    }),
    (namespaces.length > 0 || !clusterScope) &&
      listProblems(namespaces, `${field}.namespaces`, {
        empty: 'resource rules that are not cluster scoped must supply at least one namespace',
        others: 'namespaces',
      }),
    checkEach(`${field}.namespaces`, named, (at, name) => checkText(at, name, dns1123LabelProblems)),
  )
}

function pathRuleProblems(field: string, rule: NonResourcePolicyRule): FieldErrors {
  const urls = `${field}.nonResourceURLs`
  return collect(
    verbProblems(rule.verbs, `${field}.verbs`),
    listProblems(rule.nonResourceURLs, urls, {
      empty: 'nonResourceURLs must contain at least one value',
      others: 'non-resource URLs',
    }),
    checkEach(urls, rule.nonResourceURLs, (at, path) => checkText(at, path, pathProblems)),
  )
}

function pathProblems(path: string): readonly string[] {
  if (path === any) return []
  if (path === '') return ['must not be empty']
  if (!path.startsWith('/')) return ['must start with slash']
  if (path.includes(' ')) return ['must not contain white-space']
  if (path.includes('//')) return ['must not contain double slash']
  return /^[^*]*(\/\*)?$/.test(path) ? [] : ['wildcard can only do suffix matching']
}
