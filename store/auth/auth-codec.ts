/**
 * Encodes users and roles as one cell of the metadata (`metadata.ts`):
 *
 *   [enabled, revision, [[name, passwordHash | nil, [role, …]], …], [[name, [permission, …]], …]]
 */
import { parseCount, parseFlag, parseList, parseOptionalText, parseText } from '../parse.ts'
import { parsePermission, permissionCells } from './actions.ts'
import type { AuthContents, StoreRole, StoreUser } from './auth-state.ts'

/** Returns null if auth has never been used, which matches metadata written before auth existed. */
export function authCells({ isEnabled, revision, users, roles }: AuthContents): readonly unknown[] | null {
  if (!isEnabled && revision === 1) return null
  return [
    isEnabled,
    revision,
    users.map((user) => [user.name, user.passwordHash ?? null, user.roles]),
    roles.map((role) => [role.name, role.permissions.map(permissionCells)]),
  ]
}

/** @throws Refusal if the cell is malformed */
export function parseAuthContents(value: unknown): AuthContents | undefined {
  if (value === null || value === undefined) return undefined
  const cells = parseList(value, 'auth')
  return {
    isEnabled: parseFlag(cells[0]),
    revision: parseCount(cells[1], 'auth revision'),
    users: parseList(cells[2], 'users').map((user) => parseUser(parseList(user, 'user'))),
    roles: parseList(cells[3], 'roles').map((role) => parseRole(parseList(role, 'role'))),
  }
}

function parseUser(cells: readonly unknown[]): StoreUser {
  return {
    name: parseText(cells[0], 'user'),
    passwordHash: parseOptionalText(cells[1], 'password hash'),
    roles: parseList(cells[2], 'roles').map((role) => parseText(role, 'role')),
  }
}

function parseRole(cells: readonly unknown[]): StoreRole {
  return {
    name: parseText(cells[0], 'role'),
    permissions: parseList(cells[1], 'permissions').map((each) =>
      parsePermission(parseList(each, 'permission')),
    ),
  }
}
