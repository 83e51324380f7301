/** A model of users, roles and permissions, as immutable data. Source: etcd `auth/store.go`. */
import type { AuthAction, Caller, Permission } from '../auth/actions.ts'
import { bytesOf, containsOf, type KeySpan, binaryTextOf } from './key-space.ts'

export interface AccessModel {
  readonly isEnabled: boolean
  readonly revision: number
  /** Each user's roles. */
  readonly users: Readonly<Record<string, readonly string[]>>
  readonly roles: Readonly<Record<string, readonly Permission[]>>
}

export const initialAccess: AccessModel = { isEnabled: false, revision: 1, users: {}, roles: {} }

export function isKnown({ isEnabled, users }: AccessModel, caller: Caller | undefined): boolean {
  return !isEnabled || (caller !== undefined && caller.user in users)
}

export function isAdmin({ isEnabled, users }: AccessModel, caller: Caller | undefined): boolean {
  return !isEnabled || (users[caller?.user ?? '']?.includes('root') ?? false)
}

/**
 * Whether the caller may access a span. The span is covered if permissions cover its start, and also every
 * point inside the span at which a permission ends.
 */
export function mayAccess(
  access: AccessModel,
  caller: Caller | undefined,
  type: 'read' | 'write',
  span: KeySpan,
): boolean {
  if (!access.isEnabled) return true
  if (!caller || caller.authRevision < access.revision) return false
  const granted = (access.users[caller.user] ?? [])
    .flatMap((role) => access.roles[role] ?? [])
    .filter((permission) => permission.type.includes(type))
  const ends = granted.map(({ key, rangeEnd }) => rangeEnd || `${key}\0`).filter(containsOf(span))
  const isCovered = (text: string): boolean =>
    granted.some(({ key, rangeEnd }) =>
      containsOf({ key: bytesOf(key), rangeEnd: rangeEnd ? bytesOf(rangeEnd) : undefined })(text),
    )
  return isAdmin(access, caller) || [binaryTextOf(span.key), ...ends].every(isCovered)
}

/** The state after `action`, or undefined if it must be refused. */
export function changeAccess(access: AccessModel, action: AuthAction): AccessModel | undefined {
  const { isEnabled, users, roles } = access
  const next = (isAllowed: boolean, change: Partial<AccessModel>): AccessModel | undefined =>
    isAllowed ? { ...access, ...change, revision: access.revision + 1 } : undefined
  const user = 'user' in action ? action.user : ''
  const role = 'role' in action ? action.role : ''
  const own = users[user]
  const permissions = roles[role]
  const others = (range: Omit<Permission, 'type'>): readonly Permission[] =>
    (permissions ?? []).filter(({ key, rangeEnd }) => key !== range.key || rangeEnd !== range.rangeEnd)
  const withoutRole = (names: readonly string[] = []): readonly string[] =>
    names.filter((name) => name !== role)
  switch (action.type) {
    case 'enable':
      return users['root']?.includes('root') ? { ...access, isEnabled: true } : undefined
    case 'disable':
      return isEnabled ? next(true, { isEnabled: false }) : access
    case 'authenticate':
      return isEnabled && own ? access : undefined
    case 'user-add':
      return next(user !== '' && !own, { users: { ...users, [user]: [] } })
    case 'user-delete':
      return next(!!own && !(isEnabled && user === 'root'), { users: without(users, user) })
    case 'user-change-password':
      return next(!!own, {})
    case 'user-grant-role':
      if (!own || (!permissions && role !== 'root')) return undefined
      return own.includes(role) ? access : next(true, { users: { ...users, [user]: [...own, role] } })
    case 'user-revoke-role': {
      const isRoot = isEnabled && user === 'root' && role === 'root'
      return next(!!own?.includes(role) && !isRoot, { users: { ...users, [user]: withoutRole(own) } })
    }
    case 'role-add':
      return next(role !== '' && !permissions, { roles: { ...roles, [role]: [] } })
    case 'role-delete':
      return next(!!permissions && !(isEnabled && role === 'root'), {
        roles: without(roles, role),
        users: Object.fromEntries(Object.entries(users).map(([name, names]) => [name, withoutRole(names)])),
      })
    case 'role-grant-permission': {
      const { permission } = action
      const isValid = ['', '\0'].includes(permission.rangeEnd) || permission.key < permission.rangeEnd
      return next(!!permissions && isValid, {
        roles: { ...roles, [role]: [...others(permission), permission] },
      })
    }
    case 'role-revoke-permission':
      return next(others(action).length < (permissions?.length ?? 0), {
        roles: { ...roles, [role]: others(action) },
      })
  }
}

function without<T>(record: Readonly<Record<string, T>>, name: string): Record<string, T> {
  return Object.fromEntries(Object.entries(record).filter(([key]) => key !== name))
}
