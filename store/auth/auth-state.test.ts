import t from 'tap'
import { StoreState } from '../machine/apply.ts'
import { decodeMetadata, encodeMetadata, restoreMetadata } from '../machine/metadata.ts'
import type { AuthAction } from './actions.ts'
import { AuthFixture, permit } from './auth.fixture.ts'

const refusedWith = (code: string) => ({ ok: false, refusal: { code } })

void t.test('enabling auth requires a root user with the root role', (t) => {
  const fixture = new AuthFixture()
  t.match(fixture.act({ type: 'enable' }), refusedWith('root-user-not-exist'))
  fixture.act({ type: 'user-add', user: 'root', passwordHash: 'x' })
  t.match(fixture.act({ type: 'enable' }), refusedWith('root-role-not-exist'))
  t.match(fixture.act({ type: 'user-grant-role', user: 'root', role: 'root' }), { ok: true })
  t.match(fixture.act({ type: 'enable' }), { ok: true })
  t.equal(fixture.auth.isEnabled, true)
  t.end()
})

void t.test(
  "duplicate and missing users and roles are rejected with etcd's errors and change nothing",
  (t) => {
    const fixture = new AuthFixture()
    fixture.addUser('joe', permit('read', 'a'))
    const { revision } = fixture.auth
    const cases: readonly (readonly [AuthAction, string])[] = [
      [{ type: 'user-add', user: '', passwordHash: 'x' }, 'user-empty'],
      [{ type: 'user-add', user: 'joe', passwordHash: 'x' }, 'user-already-exists'],
      [{ type: 'user-delete', user: 'ann' }, 'user-not-found'],
      [{ type: 'user-change-password', user: 'ann', passwordHash: 'x' }, 'user-not-found'],
      [{ type: 'user-grant-role', user: 'ann', role: 'joe' }, 'user-not-found'],
      [{ type: 'user-grant-role', user: 'joe', role: 'none' }, 'role-not-found'],
      [{ type: 'user-revoke-role', user: 'joe', role: 'none' }, 'role-not-granted'],
      [{ type: 'role-add', role: '' }, 'role-empty'],
      [{ type: 'role-add', role: 'joe' }, 'role-already-exists'],
      [{ type: 'role-delete', role: 'none' }, 'role-not-found'],
      [{ type: 'role-grant-permission', role: 'none', permission: permit('read', 'a') }, 'role-not-found'],
      [{ type: 'role-revoke-permission', role: 'joe', key: 'b', rangeEnd: '' }, 'permission-not-granted'],
      [{ type: 'authenticate', user: 'joe', tokenPrefix: 'x' }, 'auth-not-enabled'],
      [
        { type: 'role-grant-permission', role: 'joe', permission: permit('read', 'b', 'a') },
        'invalid-auth-management',
      ],
      [
        { type: 'role-grant-permission', role: 'joe', permission: permit('read', '') },
        'invalid-auth-management',
      ],
    ]
    for (const [action, code] of cases)
      t.match(fixture.act(action), refusedWith(code), JSON.stringify(action))
    t.equal(fixture.auth.revision, revision)
    t.end()
  },
)

void t.test('root cannot be deleted or demoted while auth is enabled', (t) => {
  const fixture = new AuthFixture()
  fixture.enable()
  const root: readonly AuthAction[] = [
    { type: 'user-delete', user: 'root' },
    { type: 'user-revoke-role', user: 'root', role: 'root' },
    { type: 'role-delete', role: 'root' },
  ]
  for (const action of root) {
    t.match(fixture.as('root', { kind: 'auth', action }), refusedWith('invalid-auth-management'))
  }
  t.match(fixture.as('root', { kind: 'auth', action: { type: 'disable' } }), { ok: true })
  t.match(fixture.act({ type: 'user-delete', user: 'root' }), { ok: true })
  t.end()
})

void t.test('deleting a role revokes it from all users', (t) => {
  const fixture = new AuthFixture()
  fixture.addUser('ann')
  fixture.addUser('joe')
  fixture.act({ type: 'user-grant-role', user: 'joe', role: 'ann' })
  fixture.act({ type: 'role-delete', role: 'ann' })
  t.strictSame(fixture.auth.user('joe')?.roles, ['joe'])
  t.strictSame(fixture.auth.user('ann')?.roles, [])
  t.end()
})

void t.test('granting the same range again changes its type; granting a role again changes nothing', (t) => {
  const fixture = new AuthFixture()
  fixture.addUser('joe', permit('read', 'b'), permit('read', 'a', 'c'))
  fixture.act({ type: 'role-grant-permission', role: 'joe', permission: permit('write', 'b') })
  t.strictSame(fixture.auth.role('joe')?.permissions, [permit('read', 'a', 'c'), permit('write', 'b')])
  const { revision } = fixture.auth
  fixture.act({ type: 'user-grant-role', user: 'joe', role: 'joe' })
  t.equal(fixture.auth.revision, revision)
  t.end()
})

void t.test('a user without a password cannot be given one or authenticate with one', (t) => {
  const fixture = new AuthFixture()
  fixture.act({ type: 'user-add', user: 'cert', passwordHash: undefined })
  fixture.act({ type: 'user-change-password', user: 'cert', passwordHash: 'x' })
  fixture.enable()
  const authenticate: AuthAction = { type: 'authenticate', user: 'cert', tokenPrefix: 'x' }
  t.match(fixture.act(authenticate), refusedWith('auth-failed'))
  t.end()
})

void t.test('an entry reports its successful auth actions and omits rejected ones', (t) => {
  const fixture = new AuthFixture()
  fixture.addUser('joe')
  fixture.enable()
  const issued = fixture.act({ type: 'authenticate', user: 'joe', tokenPrefix: 'abc' })
  t.match(issued, { ok: true, auth: { index: fixture.real.state.index, revision: fixture.auth.revision } })
  fixture.as('root', {
    kind: 'auth',
    action: { type: 'user-change-password', user: 'joe', passwordHash: 'y' },
  })
  fixture.act({ type: 'authenticate', user: 'nobody', tokenPrefix: 'def' })
  fixture.as('root', { kind: 'auth', action: { type: 'disable' } })
  t.strictSame(
    fixture.real.entries.slice(-4).map(({ authActions }) => authActions.map(({ type }) => type)),
    [['authenticate'], ['user-change-password'], [], ['disable']],
  )
  t.end()
})

void t.test('apply is deterministic when auth is enabled midway (etcd 14571)', (t) => {
  const bytesOf = () => {
    const fixture = new AuthFixture()
    fixture.addUser('joe', permit('readwrite', 'a', 'b'))
    fixture.txnAs(undefined, put('a'))
    fixture.enable()
    fixture.txnAs(undefined, put('a'))
    fixture.txnAs('joe', put('a'))
    fixture.txnAs('joe', put('c'))
    return { bytes: encodeMetadata(fixture.real.state, { withTables: true }), state: fixture.real.state }
  }
  const first = bytesOf()
  t.strictSame(first.bytes, bytesOf().bytes)
  t.equal(first.state.mvcc.revision, 3)
  t.end()
})

void t.test(
  'a checkpoint restores users, roles, password hashes and the auth revision, or their absence',
  (t) => {
    const fixture = new AuthFixture()
    fixture.addUser('joe', permit('readwrite', '\xff\0', '\0'), permit('read', 'a', 'b'))
    fixture.act({ type: 'user-add', user: 'cert', passwordHash: undefined })
    fixture.enable()
    const restored = new StoreState(() => new Uint8Array(0))
    const bytes = encodeMetadata(fixture.real.state, { withTables: true })
    restoreMetadata(restored, decodeMetadata(bytes, 'a checkpoint'))
    t.strictSame(restored.auth.contents(), fixture.auth.contents())
    const empty = encodeMetadata(new AuthFixture().real.state, { withTables: true })
    t.equal(decodeMetadata(empty, 'a checkpoint').auth, undefined)
    t.end()
  },
)

function put(key: string) {
  const operation = { type: 'put' as const, key: new TextEncoder().encode(key), value: new Uint8Array(1) }
  return { compare: [], success: [operation], failure: [] }
}
