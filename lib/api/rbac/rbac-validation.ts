/**
 * Defaulting, validation and printer columns shared by the four RBAC kinds.
 *
 * Source: kubernetes pkg/apis/rbac/{v1/defaults,validation/validation}.go.
 */
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, checkEnum, collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, mapList, withFields } from '../meta/json.ts'
import { dns1123SubdomainProblems, pathSegmentProblems } from '../meta/names.ts'
import type { ObjectMeta, PolicyRule, RbacV1Subject, RoleRef } from '../types.ts'

/** API group of roles, and of the users and groups that they are bound to. */
export const rbacGroup = 'rbac.authorization.k8s.io'

/** The fields shared by RoleBinding and ClusterRoleBinding. */
export interface BindingLike {
  readonly metadata: ObjectMeta
  readonly roleRef: RoleRef
  readonly subjects?: readonly RbacV1Subject[] | undefined
}

/** Non-resource URLs are allowed only if `isCluster` is set. */
export function validateRules(rules: readonly PolicyRule[] | undefined, isCluster: boolean): FieldErrors {
  return checkEach('rules', rules, (at, rule: Partial<PolicyRule>) => {
    const { verbs = [], apiGroups = [], resources = [], resourceNames = [], nonResourceURLs = [] } = rule
    const hasUrls = nonResourceURLs.length > 0
    const refuseUrls = (text: string) =>
      hasUrls && invalidValue(`${at}.nonResourceURLs`, nonResourceURLs, text)
    const demand = (field: string, what: string) =>
      !hasUrls && required(`${at}.${field}`, `resource rules must supply at least one ${what}`)
    return collect(
      verbs.length === 0 && required(`${at}.verbs`, 'verbs must contain at least one value'),
      !isCluster && refuseUrls('namespaced rules cannot apply to non-resource URLs'),
      apiGroups.length + resources.length + resourceNames.length > 0 &&
        refuseUrls('rules cannot apply to both regular resources and non-resource URLs'),
      apiGroups.length === 0 && demand('apiGroups', 'api group'),
      resources.length === 0 && demand('resources', 'resource'),
    )
  })
}

function setSubjectDefaults(subject: RbacV1Subject): RbacV1Subject {
  const isNamed = subject.kind === 'User' || subject.kind === 'Group'
  return isNamed && (subject.apiGroup ?? '') === '' ? { ...subject, apiGroup: rbacGroup } : subject
}

/** Defaults the API groups of the role reference and subjects. */
export function setBindingDefaults<B extends BindingLike>(binding: B): B {
  const isUnset = (binding.roleRef?.apiGroup ?? '') === ''
  return withFields<B, BindingLike>(binding, {
    roleRef: isUnset ? { ...binding.roleRef, apiGroup: rbacGroup } : binding.roleRef,
    subjects: mapList(binding.subjects, setSubjectDefaults),
  })
}

function validateSubject(subject: Partial<RbacV1Subject>, at: string, isNamespaced: boolean): FieldErrors {
  const { kind = '', name, apiGroup = '', namespace } = subject
  if (kind === 'ServiceAccount')
    return collect(
      requireText(`${at}.name`, name, dns1123SubdomainProblems),
      checkEnum(`${at}.apiGroup`, apiGroup, ['']),
      !isNamespaced && requireText(`${at}.namespace`, namespace),
    )
  return collect(
    requireText(`${at}.name`, name),
    checkEnum(`${at}.kind`, kind, ['Group', 'ServiceAccount', 'User']),
    (kind === 'User' || kind === 'Group') && checkEnum(`${at}.apiGroup`, apiGroup, [rbacGroup]),
  )
}

/** A namespaced binding may refer to either a Role or a ClusterRole. */
export function validateBinding({ roleRef, subjects }: BindingLike, isNamespaced: boolean): FieldErrors {
  return collect(
    checkEnum('roleRef.apiGroup', roleRef?.apiGroup ?? '', [rbacGroup]),
    checkEnum('roleRef.kind', roleRef?.kind ?? '', isNamespaced ? ['ClusterRole', 'Role'] : ['ClusterRole']),
    requireText('roleRef.name', roleRef?.name, pathSegmentProblems),
    checkEach('subjects', subjects, (at, subject) => validateSubject(subject, at, isNamespaced)),
  )
}

/** `roleRef` is immutable. */
export function validateBindingUpdate(next: BindingLike, previous: BindingLike): FieldErrors {
  if (deepEqual(next.roleRef, previous.roleRef)) return []
  return [invalidValue('roleRef', next.roleRef, 'cannot change roleRef')]
}

function subjectsText(kind: string): (binding: BindingLike) => string {
  return ({ subjects }) =>
    (subjects ?? [])
      .filter((subject) => subject.kind === kind)
      .map(({ name, namespace }) => (kind === 'ServiceAccount' ? `${namespace ?? ''}/${name}` : name))
      .join(', ')
}

const wide = { wide: true }

export function bindingColumns<B extends BindingLike>(): readonly TableColumn<B>[] {
  return [
    nameColumn(),
    column(
      'Role',
      'The role that is bound.',
      ({ roleRef }) => `${roleRef?.kind ?? ''}/${roleRef?.name ?? ''}`,
    ),
    ageColumn(),
    column('Users', 'Users in the binding.', subjectsText('User'), wide),
    column('Groups', 'Groups in the binding.', subjectsText('Group'), wide),
    column('ServiceAccounts', 'ServiceAccounts in the binding.', subjectsText('ServiceAccount'), wide),
  ]
}
