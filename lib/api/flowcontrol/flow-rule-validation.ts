/**
 * Validates the rules of a FlowSchema.
 *
 * Source: pkg/apis/flowcontrol/validation.
 */
import type { NonResourcePolicyRule, PolicyRulesWithSubjects, ResourcePolicyRule, Subject } from '../types.ts'
import type { FieldError } from '../meta/field-error.ts'
import { forbiddenField, invalidValue, notSupported, required } from '../meta/field-error.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'

const any = '*'
const verbs = ['get', 'list', 'create', 'update', 'delete', 'deletecollection', 'patch', 'watch', 'proxy']
const subjectFields = { User: 'user', Group: 'group', ServiceAccount: 'serviceAccount' } as const

/** A list that the types mark as required can still be missing before validation. */
function given<T>(list: readonly T[] | undefined): readonly T[] {
  return list ?? []
}

export function ruleProblems(rule: PolicyRulesWithSubjects, field: string): readonly FieldError[] {
  const { resourceRules = [], nonResourceRules = [] } = rule
  const subjects = given(rule.subjects)
  return [
    ...(subjects.length === 0
      ? [required(`${field}.subjects`, 'subjects must contain at least one value')]
      : subjects.flatMap((subject, at) => subjectProblems(subject, `${field}.subjects[${at}]`))),
    ...(resourceRules.length + nonResourceRules.length === 0
      ? [required(field, 'at least one of resourceRules and nonResourceRules has to be non-empty')]
      : []),
    ...resourceRules.flatMap((one, at) => resourceProblems(one, `${field}.resourceRules[${at}]`)),
    ...nonResourceRules.flatMap((one, at) => pathRuleProblems(one, `${field}.nonResourceRules[${at}]`)),
  ]
}

function subjectProblems(subject: Subject, field: string): readonly FieldError[] {
  const own = Object.entries(subjectFields).find(([kind]) => kind === subject.kind)?.[1]
  if (own === undefined) return [notSupported(`${field}.kind`, subject.kind, Object.keys(subjectFields))]
  const foreign = Object.entries(subjectFields)
    .filter(([kind, name]) => kind !== subject.kind && subject[name] !== undefined)
    .map(([kind, name]) =>
      forbiddenField(`${field}.${name}`, `${name} is forbidden when subject kind is not '${kind}'`),
    )
  const named = subject[own]
  if (named === undefined)
    return [
      ...foreign,
      required(`${field}.${own}`, `${own} is required when subject kind is '${subject.kind}'`),
    ]
  const problems: FieldError[] = [...foreign]
  if (!named.name) problems.push(required(`${field}.${own}.name`))
  if (subject.serviceAccount === undefined || own !== 'serviceAccount') return problems
  const { name, namespace } = subject.serviceAccount
  if (name && name !== any) problems.push(...nameProblems(name, `${field}.${own}.name`, 'subdomain'))
  if (!namespace)
    problems.push(required(`${field}.${own}.namespace`, 'must specify namespace for service account'))
  else problems.push(...nameProblems(namespace, `${field}.${own}.namespace`, 'label'))
  return problems
}

function nameProblems(name: string, field: string, form: 'subdomain' | 'label'): readonly FieldError[] {
  const problems = form === 'label' ? dns1123LabelProblems(name) : dns1123SubdomainProblems(name)
  return problems.map((problem) => invalidValue(field, name, problem))
}

/** The list must not be empty. If it contains `*`, that must be the only item. */
function listProblems(
  list: readonly string[] | undefined,
  field: string,
  texts: { readonly empty: string; readonly others: string },
): readonly FieldError[] {
  if (list === undefined || list.length === 0) return [required(field, texts.empty)]
  if (list.length === 1 || !list.includes(any)) return []
  return [invalidValue(field, list, `if '*' is present, must not specify other ${texts.others}`)]
}

function verbProblems(list: readonly string[], field: string): readonly FieldError[] {
  const texts = { empty: 'verbs must contain at least one value', others: 'verbs' }
  const problems = listProblems(list, field, texts)
  if (problems.length > 0 || list.includes(any) || list.every((verb) => verbs.includes(verb))) return problems
  return [notSupported(field, list, verbs)]
}

function resourceProblems(rule: ResourcePolicyRule, field: string): readonly FieldError[] {
  const { namespaces = [], clusterScope } = rule
  return [
    ...verbProblems(rule.verbs, `${field}.verbs`),
    ...listProblems(rule.apiGroups, `${field}.apiGroups`, {
      empty: 'resource rules must supply at least one api group',
      others: 'api groups',
    }),
    ...listProblems(rule.resources, `${field}.resources`, {
      empty: 'resource rules must supply at least one resource',
      others: 'resources',
    }),
    ...(namespaces.length === 0 && clusterScope === true
      ? []
      : listProblems(namespaces, `${field}.namespaces`, {
          empty: 'resource rules that are not cluster scoped must supply at least one namespace',
          others: 'namespaces',
        })),
    ...namespaces
      .filter((namespace) => namespace !== any)
      .flatMap((namespace, at) => nameProblems(namespace, `${field}.namespaces[${at}]`, 'label')),
  ]
}

function pathRuleProblems(rule: NonResourcePolicyRule, field: string): readonly FieldError[] {
  const urls = `${field}.nonResourceURLs`
  return [
    ...verbProblems(rule.verbs, `${field}.verbs`),
    ...listProblems(rule.nonResourceURLs, urls, {
      empty: 'nonResourceURLs must contain at least one value',
      others: 'non-resource URLs',
    }),
    ...given(rule.nonResourceURLs).flatMap((path, at) => {
      const problem = path === any ? undefined : pathProblem(path)
      return problem === undefined ? [] : [invalidValue(`${urls}[${at}]`, path, problem)]
    }),
  ]
}

function pathProblem(path: string): string | undefined {
  if (path === '') return 'must not be empty'
  if (!path.startsWith('/')) return 'must start with slash'
  if (path.includes(' ')) return 'must not contain white-space'
  if (path.includes('//')) return 'must not contain double slash'
  return /^[^*]*(\/\*)?$/.test(path) ? undefined : 'wildcard can only do suffix matching'
}
