/**
 * Log commands that change users and roles. Passwords are hashed before proposing, because hashing uses a
 * random salt and apply must be deterministic. Each action is encoded as a list that starts with its command
 * number (31–59 in `command.ts`; 30 wraps a command with its caller).
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { describeDecoded } from '../../lib/platform/encoding/msgpack.ts'
import { StoreRefusal } from '../errors.ts'
import { fromKeyText, toKeyText } from '../mvcc/key.ts'
import { parseBytes, parseCount, parseList, parseOptionalText, parseText } from '../parse.ts'

/** An authenticated user, and the auth revision at which the credentials were checked. */
export interface Caller {
  readonly user: string
  readonly authRevision: number
}

export type PermissionType = 'read' | 'write' | 'readwrite'

/** Keys are strings with one character per byte; see `mvcc/key.ts`. */
export interface Permission {
  readonly type: PermissionType
  readonly key: string
  /** Exclusive. Empty means the single key; one zero byte means all keys from `key` on. */
  readonly rangeEnd: string
}

export type AuthAction =
  | { readonly type: 'enable' }
  | { readonly type: 'disable' }
  /** Records a successful password check. A simple token is `<prefix>.<log index>`. */
  | { readonly type: 'authenticate'; readonly user: string; readonly tokenPrefix: string }
  /** A user without a `passwordHash` can authenticate only by certificate or token. */
  | { readonly type: 'user-add'; readonly user: string; readonly passwordHash: string | undefined }
  | { readonly type: 'user-delete'; readonly user: string }
  | { readonly type: 'user-change-password'; readonly user: string; readonly passwordHash: string }
  | { readonly type: 'user-grant-role'; readonly user: string; readonly role: string }
  | { readonly type: 'user-revoke-role'; readonly user: string; readonly role: string }
  | { readonly type: 'role-add'; readonly role: string }
  | { readonly type: 'role-delete'; readonly role: string }
  | { readonly type: 'role-grant-permission'; readonly role: string; readonly permission: Permission }
  | {
      readonly type: 'role-revoke-permission'
      readonly role: string
      readonly key: string
      readonly rangeEnd: string
    }

/** The number of the command that runs another one as a user. */
export const callerCommand = 30
/** The range of auth command numbers. They are stored in logs and must never be reassigned. */
export const authCommands = { first: 31, last: 59 } as const

const permissionTypes = ['read', 'write', 'readwrite'] as const

export function actionCells(action: AuthAction): readonly unknown[] {
  switch (action.type) {
    case 'enable':
      return [31]
    case 'disable':
      return [32]
    case 'authenticate':
      return [33, action.user, action.tokenPrefix]
    case 'user-add':
      return [34, action.user, action.passwordHash ?? null]
    case 'user-delete':
      return [35, action.user]
    case 'user-change-password':
      return [36, action.user, action.passwordHash]
    case 'user-grant-role':
      return [37, action.user, action.role]
    case 'user-revoke-role':
      return [38, action.user, action.role]
    case 'role-add':
      return [39, action.role]
    case 'role-delete':
      return [40, action.role]
    case 'role-grant-permission':
      return [41, action.role, ...permissionCells(action.permission)]
    case 'role-revoke-permission':
      return [42, action.role, fromKeyText(action.key), fromKeyText(action.rangeEnd)]
    default:
      return unreachable(action)
  }
}

/** The inverse of `actionCells`. @throws Refusal `invalid-argument` */
export function parseAuthAction(cells: readonly unknown[]): AuthAction {
  const user = () => parseText(cells[1], 'user')
  const role = (at = 1) => parseText(cells[at], 'role')
  switch (cells[0]) {
    case 31:
      return { type: 'enable' }
    case 32:
      return { type: 'disable' }
    case 33:
      return { type: 'authenticate', user: user(), tokenPrefix: parseText(cells[2], 'token prefix') }
    case 34:
      return { type: 'user-add', user: user(), passwordHash: parseOptionalText(cells[2], 'password hash') }
    case 35:
      return { type: 'user-delete', user: user() }
    case 36:
      return {
        type: 'user-change-password',
        user: user(),
        passwordHash: parseText(cells[2], 'password hash'),
      }
    case 37:
      return { type: 'user-grant-role', user: user(), role: role(2) }
    case 38:
      return { type: 'user-revoke-role', user: user(), role: role(2) }
    case 39:
      return { type: 'role-add', role: role() }
    case 40:
      return { type: 'role-delete', role: role() }
    case 41:
      return { type: 'role-grant-permission', role: role(), permission: parsePermission(cells.slice(2)) }
    case 42:
      return {
        type: 'role-revoke-permission',
        role: role(),
        key: parseKey(cells[2], 'key'),
        rangeEnd: parseKey(cells[3], 'range end'),
      }
    default:
      throw new StoreRefusal('invalid-argument', `unknown auth command ${describeDecoded(cells[0])}`)
  }
}

export function permissionCells({ type, key, rangeEnd }: Permission): readonly unknown[] {
  return [permissionTypes.indexOf(type), fromKeyText(key), fromKeyText(rangeEnd)]
}

/** The inverse of `permissionCells`. @throws Refusal `invalid-argument` */
export function parsePermission(cells: readonly unknown[]): Permission {
  const type = permissionTypes[parseCount(cells[0], 'permission type')]
  if (type === undefined) throw new StoreRefusal('invalid-argument', 'unknown permission type')
  return { type, key: parseKey(cells[1], 'key'), rangeEnd: parseKey(cells[2], 'range end') }
}

function parseKey(value: unknown, what: string): string {
  return toKeyText(parseBytes(value, what))
}

export function callerCells({ user, authRevision }: Caller): readonly unknown[] {
  return [user, authRevision]
}

/** @throws Refusal `invalid-argument` */
export function parseCaller(value: unknown): Caller {
  const cells = parseList(value, 'caller')
  return { user: parseText(cells[0], 'user'), authRevision: parseCount(cells[1], 'auth revision') }
}
