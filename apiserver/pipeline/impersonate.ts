/**
 * Impersonation (`kubectl --as`). Each impersonated attribute is authorized as the verb `impersonate` on
 * users, groups, serviceaccounts, uids or userextras.
 * Source: k8s.io/apiserver pkg/endpoints/filters/impersonation.go.
 */
import { badRequest, forbidden } from '../../api/meta/status.ts'
import { authenticatedGroup, mastersGroup, parseServiceAccountUserName, type User } from '../authn/user.ts'
import type { AccessAttributes, Authorizer } from '../authz/authorizer.ts'
import { type RequestHeaders, valuesOf } from '../header-values.ts'

const extraPrefix = 'impersonate-extra-'

interface Target {
  readonly group: string
  readonly resource: string
  readonly subresource: string
  readonly namespace: string
  readonly name: string
}

/** The user to act as. @throws ApiError 400, 403 */
export async function impersonate(
  authorizer: Authorizer,
  user: User,
  request: RequestHeaders,
): Promise<User> {
  const [name = ''] = valuesOf(request, 'impersonate-user')
  const groups = valuesOf(request, 'impersonate-group')
  const [uid = ''] = valuesOf(request, 'impersonate-uid')
  const extra = extraOf(request)
  if (name === '') {
    if (groups.length > 0 || uid !== '' || Object.keys(extra).length > 0)
      throw badRequest('requested groups, uid or extra without impersonating a user: set Impersonate-User')
    return user
  }
  for (const target of targetsOf(name, groups, uid, extra)) await authorizeTarget(authorizer, user, target)
  const account = parseServiceAccountUserName(name)
  const own =
    groups.length > 0 || !account
      ? groups
      : ['system:serviceaccounts', `system:serviceaccounts:${account.namespace}`]
  const isAnonymous = name === 'system:anonymous'
  const base = isAnonymous ? 'system:unauthenticated' : authenticatedGroup
  return { name, uid, groups: own.includes(base) ? own : [...own, base], extra }
}

function targetsOf(
  name: string,
  groups: readonly string[],
  uid: string,
  extra: Readonly<Record<string, readonly string[]>>,
): readonly Target[] {
  const core = { group: '', subresource: '', namespace: '' }
  const authentication = { group: 'authentication.k8s.io', namespace: '' }
  const account = parseServiceAccountUserName(name)
  return [
    account
      ? { ...core, resource: 'serviceaccounts', namespace: account.namespace, name: account.name }
      : { ...core, resource: 'users', name },
    ...groups.map((group) => ({ ...core, resource: 'groups', name: group })),
    ...(uid === '' ? [] : [{ ...authentication, resource: 'uids', subresource: '', name: uid }]),
    ...Object.entries(extra).flatMap(([key, values]) =>
      values.map((value) => ({ ...authentication, resource: 'userextras', subresource: key, name: value })),
    ),
  ]
}

async function authorizeTarget(authorizer: Authorizer, user: User, target: Target): Promise<void> {
  if (user.groups.includes(mastersGroup)) return
  const attributes: AccessAttributes = {
    user,
    verb: 'impersonate',
    isResource: true,
    version: 'v1',
    path: '',
    ...target,
  }
  const decision = await authorizer.authorize(attributes)
  if (decision.allowed) return
  throw forbidden(
    { group: target.group, resource: target.resource },
    target.name,
    `User ${JSON.stringify(user.name)} cannot impersonate resource ${JSON.stringify(target.resource)} in API group ${JSON.stringify(target.group)}${target.namespace === '' ? ' at the cluster scope' : ` in the namespace ${JSON.stringify(target.namespace)}`}`,
  )
}

function extraOf(request: RequestHeaders): Readonly<Record<string, readonly string[]>> {
  const names = Object.keys(request.headers).filter((name) => name.startsWith(extraPrefix))
  return Object.fromEntries(
    names.map((name) => [unescaped(name.slice(extraPrefix.length)), valuesOf(request, name)]),
  )
}

/** Invalid percent-encoding is left unchanged. */
function unescaped(key: string): string {
  try {
    return decodeURIComponent(key)
  } catch {
    return key
  }
}
