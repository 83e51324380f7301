/**
 * Users, roles and what they may touch: a part of the replicated state (`apply.ts`), in each checkpoint and
 * snapshot. Pure and deterministic: the same actions in the same order give the same users, roles and auth
 * revision on every member (etcd 14571: enabling auth was not). Whether auth is on is part of it, so that all
 * members begin to check at the same log entry.
 *
 * The auth revision grows with each change; a request that was checked against an older one is refused
 * (`auth-old-revision`), so that a right taken away in between is not used once more.
 *
 * Source: etcd server/auth/store.go; rules for `root` from there.
 */
import { unreachable } from '../../platform/assert.ts'
import { Refusal } from '../errors.ts'
import type { KeyRange } from '../mvcc/key.ts'
import type { AuthAction, Caller, Permission, PermissionType } from './actions.ts'
import { coversRange, type KeyRanges, mergeRanges } from './key-ranges.ts'

export interface User {
  readonly name: string
  /** bcrypt, in its usual text form; undefined: no password. */
  readonly passwordHash: string | undefined
  /** Sorted, unique. */
  readonly roles: readonly string[]
}

export interface Role {
  readonly name: string
  /** By key, as granted. */
  readonly permissions: readonly Permission[]
}

/** The user and the role that may do everything. */
export const root = 'root'

/** All there is, for checkpoints and snapshots. */
export interface AuthContents {
  readonly isEnabled: boolean
  readonly revision: number
  readonly users: readonly User[]
  readonly roles: readonly Role[]
}

interface Rights {
  readonly read: KeyRanges
  readonly write: KeyRanges
}

export class AuthState {
  readonly #users = new Map<string, User>()
  readonly #roles = new Map<string, Role>()
  /** Merged ranges by user; emptied by each change. */
  readonly #rights = new Map<string, Rights>()
  #isEnabled = false
  #revision = 1

  get isEnabled(): boolean {
    return this.#isEnabled
  }

  /** 1 at first, as etcd's. */
  get revision(): number {
    return this.#revision
  }

  user(name: string): User | undefined {
    return this.#users.get(name)
  }

  role(name: string): Role | undefined {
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
      users: this.userNames().flatMap((name) => this.#users.get(name) ?? []),
      roles: this.roleNames().flatMap((name) => this.#roles.get(name) ?? []),
    }
  }

  /** Takes the state of a checkpoint or snapshot in place of this one. */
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

  /** Any user who exists. @throws Refusal `user-empty`, `user-not-found` */
  checkUser(caller: Caller | undefined): void {
    if (this.#isEnabled) this.#userOf(caller)
  }

  /** Only those with the role `root`. @throws Refusal `user-empty`, `user-not-found`, `permission-denied` */
  checkAdmin(caller: Caller | undefined): void {
    if (!this.#isEnabled) return
    const user = this.#userOf(caller)
    if (!user.roles.includes(root)) {
      throw new Refusal('permission-denied', `user ${user.name} does not have the role root`)
    }
  }

  /**
   * Whether the caller may read, or write, every key of a range.
   * @throws Refusal `user-empty`, `auth-old-revision`, `permission-denied`
   */
  checkRange(caller: Caller | undefined, access: 'read' | 'write', range: KeyRange): void {
    if (!this.#isEnabled) return
    const { user: name, authRevision } = this.#named(caller)
    if (authRevision < this.#revision) {
      throw new Refusal(
        'auth-old-revision',
        `users or roles changed (auth revision ${this.#revision}) after the request of ${name} was checked at ${authRevision}; try again`,
      )
    }
    const user = this.#users.get(name)
    if (user?.roles.includes(root)) return
    if (user !== undefined && coversRange(this.#rightsOf(user)[access], range)) return
    throw new Refusal('permission-denied', `user ${name} may not ${access} the keys asked for`)
  }

  #named(caller: Caller | undefined): Caller {
    if (caller === undefined || caller.user === '') {
      throw new Refusal('user-empty', 'auth is on, and the request names no user')
    }
    return caller
  }

  #userOf(caller: Caller | undefined): User {
    const { user: name } = this.#named(caller)
    const user = this.#users.get(name)
    if (user === undefined) throw noUser(name)
    return user
  }

  #rightsOf(user: User): Rights {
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

  /** Carries out one action; nothing is changed when it is refused. @throws Refusal */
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
        // A user without password keeps none, as etcd has it.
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

  #change(user: User): void {
    this.#users.set(user.name, user)
    this.#changed()
  }

  #enable(): void {
    if (this.#isEnabled) return
    const user = this.#users.get(root)
    if (user === undefined) throw new Refusal('root-user-not-exist', 'auth needs a user root first')
    if (!user.roles.includes(root)) {
      throw new Refusal('root-role-not-exist', 'auth needs the user root to have the role root first')
    }
    this.#isEnabled = true
  }

  #disable(): void {
    if (!this.#isEnabled) return
    this.#isEnabled = false
    this.#changed()
  }

  #authenticate(action: Extract<AuthAction, { type: 'authenticate' }>): void {
    if (!this.#isEnabled) throw new Refusal('auth-not-enabled', 'auth is off: no token is needed')
    const user = this.#users.get(action.user)
    if (user?.passwordHash === undefined) throw authFailed(action.user)
  }

  #existing(name: string): User {
    const user = this.#users.get(name)
    if (user === undefined) throw noUser(name)
    return user
  }

  #addUser({ user: name, passwordHash }: Extract<AuthAction, { type: 'user-add' }>): void {
    if (name === '') throw new Refusal('user-empty', 'a user needs a name')
    if (this.#users.has(name)) throw new Refusal('user-already-exists', `user ${name} exists already`)
    this.#change({ name, passwordHash, roles: [] })
  }

  #deleteUser(name: string): void {
    if (this.#isEnabled && name === root) throw keepsRoot('the user root cannot be deleted')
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
      throw keepsRoot('the role root cannot be taken from the user root')
    }
    const user = this.#existing(name)
    if (!user.roles.includes(role)) {
      throw new Refusal('role-not-granted', `user ${name} does not have the role ${role}`)
    }
    this.#change({ ...user, roles: user.roles.filter((each) => each !== role) })
  }

  #existingRole(name: string): Role {
    const role = this.#roles.get(name)
    if (role === undefined) throw new Refusal('role-not-found', `there is no role ${name}`)
    return role
  }

  #addRole(name: string): void {
    if (name === '') throw new Refusal('role-empty', 'a role needs a name')
    if (this.#roles.has(name)) throw new Refusal('role-already-exists', `role ${name} exists already`)
    this.#roles.set(name, { name, permissions: [] })
    this.#changed()
  }

  #deleteRole(name: string): void {
    if (this.#isEnabled && name === root) throw keepsRoot('the role root cannot be deleted')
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
      throw new Refusal('permission-not-granted', `role ${role.name} has no permission on that range`)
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

/** A range that could hold no key is refused (etcd `isValidPermissionRange`). */
function checkPermissionRange({ key, rangeEnd }: RangeOfKeys): void {
  const isValid = key !== '' && (rangeEnd === '' || rangeEnd === '\0' || key < rangeEnd)
  if (!isValid) throw new Refusal('invalid-auth-management', 'a permission on a range that holds no key')
}

function noUser(name: string): Refusal {
  return new Refusal('user-not-found', `there is no user ${name}`)
}

function authFailed(name: string): Refusal {
  return new Refusal('auth-failed', `user ${name} could not be authenticated`)
}

function keepsRoot(what: string): Refusal {
  return new Refusal('invalid-auth-management', `${what} while auth is on`)
}
