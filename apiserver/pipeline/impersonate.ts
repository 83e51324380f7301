/**
 * Impersonation (`kubectl --as`). Each attribute of the impersonated user is authorized, in one of two ways:
 *
 * - With the verb `impersonate`, which allows everything that this user may do.
 * - With `impersonate:MODE`, if the request itself is also allowed as `impersonate-on:MODE:VERB` (KEP-5284).
 *
 * Source: k8s.io/apiserver pkg/endpoints/filters/impersonation.
 */
import { dns1123SubdomainProblems } from '../../lib/api/meta/names.ts'
import { badRequest, forbidden } from '../../lib/api/meta/status.ts'
import { authenticatedGroup, mastersGroup, parseServiceAccountUserName, type User } from '../authn/user.ts'
import { type AccessAttributes, type Authorizer, forbiddenText } from '../authz/authorizer.ts'
import { type RequestHeaders, headerValuesOf } from '../header-values.ts'

const extraPrefix = 'impersonate-extra-'
const nodePrefix = 'system:node:'
const authenticationGroup = 'authentication.k8s.io'

export interface Impersonation {
  readonly user: User
  /** The verb that allowed the impersonation, unless it was the unconstrained `impersonate`. */
  readonly constraint?: string
}

type Target = Pick<AccessAttributes, 'group' | 'resource' | 'subresource' | 'namespace' | 'name'>

/**
 * Returns undefined if the request does not impersonate. `access` is the request with its sender as the user.
 * @throws ApiError 400, 403
 */
export async function impersonate(
  { authorizer, hasConstraints }: { readonly authorizer: Authorizer; readonly hasConstraints?: boolean },
  access: AccessAttributes,
  request: RequestHeaders,
): Promise<Impersonation | undefined> {
  const wanted = wantedUserOf(request)
  if (wanted === undefined) return undefined
  if (isOwnSimulatedNode(access.user, wanted)) return { user: withImpliedGroups(wanted) }
  const denialOf = async (checks: readonly AccessAttributes[]): Promise<Error | undefined> => {
    if (access.user.groups.includes(mastersGroup)) return undefined
    for (const check of checks) {
      const { allowed, reason } = await authorizer.authorize(check)
      if (!allowed)
        return forbidden(
          { group: check.group, resource: check.resource },
          check.name,
          forbiddenText(check, reason),
        )
    }
    return undefined
  }
  const checksOf = (verb: string, targets: readonly Target[]): AccessAttributes[] =>
    targets.map((target) => ({
      user: access.user,
      verb,
      isResource: true,
      version: 'v1',
      path: '',
      ...target,
    }))
  let firstDenial: Error | undefined
  const constrainedModes = hasConstraints ? modesOf(wanted, access.user) : []
  for (const mode of constrainedModes) {
    const constraint = `impersonate:${mode}`
    const action = { ...access, verb: `impersonate-on:${mode}:${access.verb}` }
    const denial = await denialOf([action, ...checksOf(constraint, constrainedTargetsOf(wanted, mode))])
    const groups = mode.endsWith('-node') ? ['system:nodes'] : wanted.groups
    if (denial === undefined) return { user: withImpliedGroups({ ...wanted, groups }), constraint }
    firstDenial ??= denial
  }
  const denial = await denialOf(checksOf('impersonate', targetsOf(wanted)))
  if (denial) throw firstDenial ?? denial
  return { user: withImpliedGroups(wanted) }
}

/** @throws ApiError 400 */
function wantedUserOf(request: RequestHeaders): User | undefined {
  const [name = ''] = headerValuesOf(request, 'impersonate-user')
  const groups = headerValuesOf(request, 'impersonate-group')
  const [uid = ''] = headerValuesOf(request, 'impersonate-uid')
  const wanted = { name, uid, groups, extra: extraOf(request) }
  if (name !== '') return wanted
  if (hasOnlyName(wanted)) return undefined
  throw badRequest('requested groups, uid or extra without impersonating a user: set Impersonate-User')
}

/**
 * Whether the `--fake-nodes` process is impersonating one of its nodes. RBAC cannot grant that, because its
 * rules have no patterns for names.
 */
function isOwnSimulatedNode(sender: User, wanted: User): boolean {
  return (
    sender.groups.includes('system:simulated-nodes') &&
    /^system:node:fake-\d+$/.test(wanted.name) &&
    hasOnlyName({ ...wanted, groups: wanted.groups.filter((group) => group !== 'system:nodes') })
  )
}

function hasOnlyName({ groups, uid, extra }: User): boolean {
  return groups.length === 0 && !uid && Object.keys(extra).length === 0
}

/** The constrained modes that could allow `sender` to impersonate `wanted`, narrowest first. */
function modesOf(wanted: User, sender: User): readonly string[] {
  const { name, groups, extra } = wanted
  if (parseServiceAccountUserName(name)) return hasOnlyName(wanted) ? ['serviceaccount'] : []
  const node = name.startsWith(nodePrefix) ? name.slice(nodePrefix.length) : ''
  if (node !== '' && dns1123SubdomainProblems(node).length === 0) {
    const [senderNode] = sender.extra['authentication.kubernetes.io/node-name'] ?? []
    const isAssociated = senderNode === node && parseServiceAccountUserName(sender.name) !== undefined
    return hasOnlyName(wanted) ? [...(isAssociated ? ['associated-node'] : []), 'arbitrary-node'] : []
  }
  const isValidExtra = ([key, values]: [string, readonly string[]]): boolean =>
    /^[a-z0-9.-]+\/[^A-Z]+$/.test(key) && !values.includes('')
  const isValid =
    !groups.includes('') && !groups.includes(mastersGroup) && Object.entries(extra).every(isValidExtra)
  return isValid ? ['user-info'] : []
}

function constrainedTargetsOf(wanted: User, mode: string): readonly Target[] {
  const name = mode === 'associated-node' ? '*' : wanted.name.slice(nodePrefix.length)
  const node = mode.endsWith('-node') ? { resource: 'nodes', name } : {}
  return targetsOf(wanted).map((target) => ({ ...target, ...node, group: authenticationGroup }))
}

function targetsOf({ name, groups, uid, extra }: User): readonly Target[] {
  const core = { group: '', subresource: '', namespace: '' }
  const authentication = { ...core, group: authenticationGroup }
  const account = parseServiceAccountUserName(name)
  return [
    account
      ? { ...core, resource: 'serviceaccounts', namespace: account.namespace, name: account.name }
      : { ...core, resource: 'users', name },
    ...groups.map((group) => ({ ...core, resource: 'groups', name: group })),
    ...(uid ? [{ ...authentication, resource: 'uids', name: uid }] : []),
    ...Object.entries(extra).flatMap(([key, values]) =>
      values.map((value) => ({ ...authentication, resource: 'userextras', subresource: key, name: value })),
    ),
  ]
}

function withImpliedGroups(user: User): User {
  const account = parseServiceAccountUserName(user.name)
  const own =
    user.groups.length > 0 || !account
      ? user.groups
      : ['system:serviceaccounts', `system:serviceaccounts:${account.namespace}`]
  const isAnonymous = user.name === 'system:anonymous' || own.includes('system:unauthenticated')
  const base = isAnonymous ? 'system:unauthenticated' : authenticatedGroup
  return { ...user, groups: own.includes(base) ? own : [...own, base] }
}

function extraOf(request: RequestHeaders): Readonly<Record<string, readonly string[]>> {
  const names = Object.keys(request.headers).filter((name) => name.startsWith(extraPrefix))
  return Object.fromEntries(
    names.map((name) => [unescaped(name.slice(extraPrefix.length)), headerValuesOf(request, name)]),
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
