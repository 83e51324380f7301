/**
 * Users, roles and permissions. They are part of the replicated state (`apply.ts`) and of every checkpoint
 * and snapshot. Changes are deterministic, so all members reach the same state and auth revision (etcd
 * 14571). The enabled flag is replicated too, so all members start enforcing auth at the same log entry.
 *
 * Each change increments the auth revision. A request checked at an older revision is rejected with
 * `auth-old-revision`, so it cannot use a permission that has since been revoked.
 *
 * Source: etcd server/auth/store.go, including the rules for `root`.
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { StoreRefusal } from '../errors.ts'
import type { KeyRange } from '../mvcc/key.ts'
import type { AuthAction, Caller, Permission, PermissionType } from './actions.ts'
import { coversRange, type KeyRanges, mergeRanges } from './key-ranges.ts'

export interface StoreUser {
  readonly name: string
  /** A bcrypt hash string; undefined if the user has no password. */
  readonly passwordHash: string | undefined
  /** Sorted, unique. */
  readonly roles: readonly string[]
}

export interface StoreRole {
  readonly name: string
  /** Sorted by key and not merged. */
  readonly permissions: readonly Permission[]
}

/** The name of the superuser and of its role. */
export const root = 'root'

/** The complete auth state, for checkpoints and snapshots. */
export interface AuthContents {
  readonly isEnabled: boolean
  readonly revision: number
  readonly users: readonly StoreUser[]
  readonly roles: readonly StoreRole[]
}

interface Rights {
  readonly read: KeyRanges
  readonly write: KeyRanges
}

export class AuthState {
  readonly #users = new Map<string, StoreUser>()
  readonly #roles = new Map<string, StoreRole>()
  /** Caches each user's merged key ranges. Cleared on every change. */
  readonly #rights = new Map<string, Rights>()
  #isEnabled = false
  #revision = 1

  get isEnabled(): boolean {
    return this.#isEnabled
  }

  /** Starts at 1, as in etcd. */
  get revision(): number {
    return this.#revision
  }

  user(name: string): StoreUser | undefined {
    return this.#users.get(name)
  }

  role(name: string): StoreRole | undefined {
    return this.#roles.get(name)
  }

  /** Names, sorted. */
  userNames(): readonly string[] {
    return [...this.#users.keys()].sort()
  }

  /** Names, sorted. */
  roleNames(): readonly string[] {
    return [...this.#roles.keys()].sort()
  }

  contents(): AuthContents {
    return {
      isEnabled: this.#isEnabled,
      revision: this.#revision,
      users: this.userNames()
        .map((name) => this.#users.get(name))
        .filter(isDefined),
      roles: this.roleNames()
        .map((name) => this.#roles.get(name))
        .filter(isDefined),
    }
  }

  /** Replaces the state with that of a checkpoint or snapshot. */
  restore(contents: AuthContents): void {
    this.#users.clear()
    this.#roles.clear()
    this.#rights.clear()
    for (const user of contents.users) this.#users.set(user.name, user)
    for (const role of contents.roles) this.#roles.set(role.name, role)
    this.#isEnabled = contents.isEnabled
    this.#revision = contents.revision
  }

  // ── Checks ────────────────────────────────────────────────────────────────────────────────────────

  /** Requires an existing user. @throws Refusal `user-empty`, `user-not-found` */
  checkUser(caller: Caller | undefined): void {
    if (this.#isEnabled) this.#userOf(caller)
  }

  /** Requires the `root` role. @throws Refusal `user-empty`, `user-not-found`, `permission-denied` */
  checkAdmin(caller: Caller | undefined): void {
    if (!this.#isEnabled) return
    const user = this.#userOf(caller)
    if (!user.roles.includes(root)) {
      throw new StoreRefusal('permission-denied', `user ${user.name} does not have the role root`)
    }
  }

  /**
   * Requires read or write permission on every key in the range.
   * @throws Refusal `user-empty`, `auth-old-revision`, `permission-denied`
   */
  checkRange(caller: Caller | undefined, access: 'read' | 'write', range: KeyRange): void {
    if (!this.#isEnabled) return
    const { user: name, authRevision } = this.#named(caller)
    if (authRevision < this.#revision) {
      throw new StoreRefusal(
        'auth-old-revision',
        `users or roles changed (auth revision ${this.#revision}) after the request of ${name} was checked at ${authRevision}; try again`,
      )
    }
    const user = this.#users.get(name)
    if (user?.roles.includes(root)) return
    if (user !== undefined && coversRange(this.#rightsOf(user)[access], range)) return
    throw new StoreRefusal('permission-denied', `user ${name} may not ${access} the requested keys`)
  }

  #named(caller: Caller | undefined): Caller {
    if (caller === undefined || caller.user === '') {
      throw new StoreRefusal('user-empty', 'auth is enabled, but the request has no user')
    }
    return caller
  }

  #userOf(caller: Caller | undefined): StoreUser {
    const { user: name } = this.#named(caller)
    const user = this.#users.get(name)
    if (user === undefined) throw noUser(name)
    return user
  }

  #rightsOf(user: StoreUser): Rights {
    const known = this.#rights.get(user.name)
    if (known !== undefined) return known
    const granted = user.roles.flatMap((role) => this.#roles.get(role)?.permissions ?? [])
    const of = (access: PermissionType) =>
      mergeRanges(
        granted.filter(({ type }) => type === access || type === 'readwrite').map(rangeOfPermission),
      )
    const rights = { read: of('read'), write: of('write') }
    this.#rights.set(user.name, rights)
    return rights
  }

  // ── Changes ───────────────────────────────────────────────────────────────────────────────────────

  /** Applies one action. A rejected action changes nothing. @throws Refusal */
  apply(action: AuthAction): void {
    switch (action.type) {
      case 'enable':
        return this.#enable()
      case 'disable':
        return this.#disable()
      case 'authenticate':
        return this.#authenticate(action)
      case 'user-add':
        return this.#addUser(action)
      case 'user-delete':
        return this.#deleteUser(action.user)
      case 'user-change-password': {
        const user = this.#existing(action.user)
        // As in etcd, a user created without a password cannot be given one.
        const passwordHash = user.passwordHash === undefined ? undefined : action.passwordHash
        return this.#change({ ...user, passwordHash })
      }
      case 'user-grant-role':
        return this.#grantRole(action)
      case 'user-revoke-role':
        return this.#revokeRole(action)
      case 'role-add':
        return this.#addRole(action.role)
      case 'role-delete':
        return this.#deleteRole(action.role)
      case 'role-grant-permission':
        return this.#grantPermission(action)
      case 'role-revoke-permission':
        return this.#revokePermission(action)
      default:
        return unreachable(action)
    }
  }

  #changed(): void {
    this.#revision += 1
    this.#rights.clear()
  }

  #change(user: StoreUser): void {
    this.#users.set(user.name, user)
    this.#changed()
  }

  #enable(): void {
    if (this.#isEnabled) return
    const user = this.#users.get(root)
    if (user === undefined)
      throw new StoreRefusal('root-user-not-exist', 'cannot enable auth: the root user does not exist')
    if (!user.roles.includes(root)) {
      throw new StoreRefusal(
        'root-role-not-exist',
        'cannot enable auth: the root user does not have the root role',
      )
    }
    this.#isEnabled = true
  }

  #disable(): void {
    if (!this.#isEnabled) return
    this.#isEnabled = false
    this.#changed()
  }

  #authenticate(action: Extract<AuthAction, { type: 'authenticate' }>): void {
    if (!this.#isEnabled) throw new StoreRefusal('auth-not-enabled', 'auth is disabled; no token is needed')
    const user = this.#users.get(action.user)
    if (user?.passwordHash === undefined) throw authFailed(action.user)
  }

  #existing(name: string): StoreUser {
    const user = this.#users.get(name)
    if (user === undefined) throw noUser(name)
    return user
  }

  #addUser({ user: name, passwordHash }: Extract<AuthAction, { type: 'user-add' }>): void {
    if (name === '') throw new StoreRefusal('user-empty', 'user name is empty')
    if (this.#users.has(name)) throw new StoreRefusal('user-already-exists', `user ${name} already exists`)
    this.#change({ name, passwordHash, roles: [] })
  }

  #deleteUser(name: string): void {
    if (this.#isEnabled && name === root) throw keepsRoot('the root user cannot be deleted')
    this.#existing(name)
    this.#users.delete(name)
    this.#changed()
  }

  #grantRole({ user: name, role }: Extract<AuthAction, { type: 'user-grant-role' }>): void {
    const user = this.#existing(name)
    if (role !== root) this.#existingRole(role)
    if (user.roles.includes(role)) return
    this.#change({ ...user, roles: [...user.roles, role].sort() })
  }

  #revokeRole({ user: name, role }: Extract<AuthAction, { type: 'user-revoke-role' }>): void {
    if (this.#isEnabled && name === root && role === root) {
      throw keepsRoot('the root role cannot be revoked from the root user')
    }
    const user = this.#existing(name)
    if (!user.roles.includes(role)) {
      throw new StoreRefusal('role-not-granted', `user ${name} does not have the role ${role}`)
    }
    this.#change({ ...user, roles: user.roles.filter((each) => each !== role) })
  }

  #existingRole(name: string): StoreRole {
    const role = this.#roles.get(name)
    if (role === undefined) throw new StoreRefusal('role-not-found', `role ${name} does not exist`)
    return role
  }

  #addRole(name: string): void {
    if (name === '') throw new StoreRefusal('role-empty', 'role name is empty')
    if (this.#roles.has(name)) throw new StoreRefusal('role-already-exists', `role ${name} already exists`)
    this.#roles.set(name, { name, permissions: [] })
    this.#changed()
  }

  #deleteRole(name: string): void {
    if (this.#isEnabled && name === root) throw keepsRoot('the root role cannot be deleted')
    this.#existingRole(name)
    this.#roles.delete(name)
    for (const user of [...this.#users.values()]) {
      if (!user.roles.includes(name)) continue
      this.#users.set(user.name, { ...user, roles: user.roles.filter((each) => each !== name) })
    }
    this.#changed()
  }

  #grantPermission(action: Extract<AuthAction, { type: 'role-grant-permission' }>): void {
    const { permission } = action
    checkPermissionRange(permission)
    const role = this.#existingRole(action.role)
    const others = role.permissions.filter((each) => !isSameRange(each, permission))
    const permissions = [...others, permission].sort(byKey)
    this.#roles.set(role.name, { ...role, permissions })
    this.#changed()
  }

  #revokePermission(action: Extract<AuthAction, { type: 'role-revoke-permission' }>): void {
    const role = this.#existingRole(action.role)
    const permissions = role.permissions.filter((each) => !isSameRange(each, action))
    if (permissions.length === role.permissions.length) {
      throw new StoreRefusal('permission-not-granted', `role ${role.name} has no permission on that range`)
    }
    this.#roles.set(role.name, { ...role, permissions })
    this.#changed()
  }
}

interface RangeOfKeys {
  readonly key: string
  readonly rangeEnd: string
}

function isSameRange(a: RangeOfKeys, b: RangeOfKeys): boolean {
  return a.key === b.key && a.rangeEnd === b.rangeEnd
}

function byKey(a: RangeOfKeys, b: RangeOfKeys): number {
  if (a.key !== b.key) return a.key < b.key ? -1 : 1
  return a.rangeEnd < b.rangeEnd ? -1 : 1
}

function rangeOfPermission({ key, rangeEnd }: RangeOfKeys): KeyRange {
  if (rangeEnd === '') return { start: key, end: `${key}\0` }
  return { start: key, end: rangeEnd === '\0' ? undefined : rangeEnd }
}

/** Rejects an empty range (etcd `isValidPermissionRange`). */
function checkPermissionRange({ key, rangeEnd }: RangeOfKeys): void {
  const isValid = key !== '' && (rangeEnd === '' || rangeEnd === '\0' || key < rangeEnd)
  if (!isValid) throw new StoreRefusal('invalid-auth-management', 'the permission range is empty')
}

function noUser(name: string): StoreRefusal {
  return new StoreRefusal('user-not-found', `user ${name} does not exist`)
}

function authFailed(name: string): StoreRefusal {
  return new StoreRefusal('auth-failed', `user ${name} could not be authenticated`)
}

function keepsRoot(what: string): StoreRefusal {
  return new StoreRefusal('invalid-auth-management', `${what} while auth is enabled`)
}
