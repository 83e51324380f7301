import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { simTokenKey } from '../../lib/platform/sim/crypto.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { JwtTokens } from '../auth/jwt.ts'
import type { StoreError } from '../client/store-client.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { AuthOperations, type AuthReplica } from './auth.ts'

/** Builds the auth operations on real state. Commands apply immediately unless the test holds them back. */
function make(options: { readonly isJwt?: boolean } = {}) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'm1', machine: world.machine('m1') })
  const real = new Real()
  const gate = { beforePropose: () => {}, waits: [] as { index: number; run: () => void }[] }
  const replica: AuthReplica = {
    machine: { state: real.state },
    propose: (command, respond) => {
      gate.beforePropose()
      const outcome = real.command(command)
      operations.applied(real.entries.slice(-1))
      respond(outcome.ok ? outcome : outcome.refusal)
    },
    read: (_isSerializable, respond, read) => respond(guarded(read)),
    atIndex: (index, run) => gate.waits.push({ index, run }),
  }
  const jwt = options.isJwt
    ? new JwtTokens(platform, { method: 'RS256', ...simTokenKey('k'), ttlMs: 60_000 })
    : undefined
  const operations = new AuthOperations(platform, { replica, jwt })
  /** Advances virtual time until the operation responds. */
  const call = async <T>(run: (respond: (result: T | Error) => void) => void): Promise<T | Error> => {
    const got: (T | Error)[] = []
    run((result) => got.push(result))
    await world.runUntil(() => got.length > 0, 10_000)
    return defined(got[0], 'response')
  }
  return { world, real, gate, operations, call }
}

function guarded<T>(read: () => T): T | StoreError {
  try {
    return read()
  } catch (error) {
    return error as StoreError // unsafe: reads throw only StoreErrors
  }
}

type Made = ReturnType<typeof make>

async function withUsers(options: { readonly isJwt?: boolean } = {}): Promise<Made> {
  const made = make(options)
  const { operations, call } = made
  await call((respond) => operations.userAdd({ user: 'root', password: 'rootpw' }, undefined, respond))
  await call((respond) => operations.userGrantRole({ user: 'root', role: 'root' }, undefined, respond))
  await call((respond) => operations.userAdd({ user: 'joe', password: 'joepw' }, undefined, respond))
  await call((respond) => operations.userAdd({ user: 'cert', password: undefined }, undefined, respond))
  await call((respond) => operations.enable(undefined, respond))
  return made
}

function tokenFor({ operations, call }: Made, user: string, password: string) {
  return call<{ token: string }>((respond) => operations.authenticate({ user, password }, respond))
}

async function tokenOf(made: Made, user: string, password: string): Promise<string> {
  const result = await tokenFor(made, user, password)
  if (result instanceof Error) throw result
  return result.token
}

function callerOf({ operations, call }: Made, credentials: Parameters<AuthOperations['callerOf']>[0]) {
  return call<{ caller: unknown }>((respond) =>
    operations.callerOf(credentials, (caller) => respond(caller instanceof Error ? caller : { caller })),
  )
}

void t.test('a correct password yields a token that identifies the user', async (t) => {
  const made = await withUsers()
  const token = await tokenOf(made, 'joe', 'joepw')
  t.match(token, /^[a-zA-Z]{16}\.\d+$/)
  t.match(await callerOf(made, { token }), {
    caller: { user: 'joe', authRevision: made.real.state.auth.revision },
  })
  t.match(await callerOf(made, { token, commonName: 'root' }), { caller: { user: 'joe' } })
})

void t.test('a wrong password, an unknown user and a passwordless user get the same error', async (t) => {
  const made = await withUsers()
  for (const [user, password] of [
    ['joe', 'x'],
    ['ann', 'joepw'],
    ['cert', ''],
  ] as const) {
    t.match(await tokenFor(made, user, password), { code: 'auth-failed' })
  }
})

void t.test('while auth is disabled, authentication fails and tokens are ignored', async (t) => {
  const made = make()
  t.match(await tokenFor(made, 'joe', 'x'), { code: 'auth-not-enabled' })
  t.match(await callerOf(made, { token: 'invented' }), { caller: undefined })
})

void t.test('a token is invalid if it is forged or expired, or if the password has changed', async (t) => {
  const made = await withUsers()
  const invalid = { code: 'invalid-auth-token' }
  const { index } = made.real.state
  for (const token of ['invented', `invented.${index}`, `invented.${index + 1_000_000}`, 'a.b.c']) {
    t.match(await callerOf(made, { token }), invalid)
  }
  const first = await tokenOf(made, 'joe', 'joepw')
  await made.world.run(299_000)
  t.match(await callerOf(made, { token: first }), { caller: { user: 'joe' } })
  await made.world.run(301_000)
  t.match(await callerOf(made, { token: first }), invalid)
  const second = await tokenOf(made, 'joe', 'joepw')
  const root = { user: 'root', authRevision: made.real.state.auth.revision }
  const change = { user: 'joe', password: 'new' }
  await made.call((respond) => made.operations.userChangePassword(change, root, respond))
  t.match(await callerOf(made, { token: second }), invalid)
  t.match(await tokenFor(made, 'joe', 'joepw'), { code: 'auth-failed' })
  t.match(await tokenFor(made, 'joe', 'new'), { token: /./ })
})

void t.test('a request waits until the entry that issued its token is applied locally', async (t) => {
  const made = await withUsers()
  const { index } = made.real.state
  let caller: unknown = 'none yet'
  made.operations.callerOf({ token: `prefix.${index + 1}` }, (result) => {
    caller = result
  })
  t.match([caller, made.gate.waits], ['none yet', [{ index: index + 1 }]])
  made.real.command({ kind: 'auth', action: { type: 'authenticate', user: 'joe', tokenPrefix: 'prefix' } })
  made.operations.applied(made.real.entries.slice(-1))
  for (const wait of made.gate.waits) wait.run()
  t.match(caller, { user: 'joe' })
})

void t.test('a password that changes during verification is verified again', async (t) => {
  const made = await withUsers()
  let proposals = 0
  made.gate.beforePropose = () => {
    proposals += 1
    if (proposals > 1) return
    const action = { type: 'user-change-password', user: 'joe', passwordHash: 'another' } as const
    const caller = { user: 'root', authRevision: made.real.state.auth.revision }
    made.real.command({ kind: 'as', caller, command: { kind: 'auth', action } })
  }
  t.match(await tokenFor(made, 'joe', 'joepw'), { code: 'auth-failed' })
  t.equal(proposals, 1)
})

void t.test('the common name of a certificate identifies the user but grants no permissions', async (t) => {
  const made = await withUsers()
  t.match(await callerOf(made, { commonName: 'cert' }), { caller: { user: 'cert' } })
  t.match(await callerOf(made, {}), { caller: undefined })
})

void t.test('a JWT carries the user and auth revision, and becomes stale when users change', async (t) => {
  const made = await withUsers({ isJwt: true })
  const token = await tokenOf(made, 'joe', 'joepw')
  const { revision } = made.real.state.auth
  t.match(await callerOf(made, { token }), { caller: { user: 'joe', authRevision: revision } })
  const root = { user: 'root', authRevision: revision }
  await made.call((respond) => made.operations.roleAdd('r', root, respond))
  t.match(await callerOf(made, { token }), { caller: { authRevision: revision } })
  t.ok(made.real.state.auth.revision > revision)
  await made.world.run(61_000)
  t.match(await callerOf(made, { token }), { code: 'invalid-auth-token' })
})

void t.test('a JWT that names another algorithm or was tampered with is invalid', async (t) => {
  const made = await withUsers({ isJwt: true })
  const token = await tokenOf(made, 'joe', 'joepw')
  const [head, payload, signature] = token.split('.')
  const part = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const root = part({ username: 'root', revision: 99, exp: 9e9 })
  for (const forged of [
    `${part({ alg: 'none' })}.${payload}.${signature}`,
    `${part({ alg: 'none' })}.${root}.`,
    `${head}.${root}.${signature}`,
    `${head}.${payload}`,
    `${head}.${payload}.${signature}.x`,
  ]) {
    t.match(await callerOf(made, { token: forged }), { code: 'invalid-auth-token' }, forged)
  }
})

void t.test('only root can change users; others can read only themselves and their roles', async (t) => {
  const made = await withUsers()
  const { operations, call } = made
  const as = (user: string) => ({ user, authRevision: made.real.state.auth.revision })
  await call((respond) => operations.roleAdd('r', as('root'), respond))
  await call((respond) => operations.userGrantRole({ user: 'joe', role: 'r' }, as('root'), respond))
  const permission = { type: 'read', key: 'a', rangeEnd: '' } as const
  await call((respond) => operations.roleGrantPermission({ role: 'r', permission }, as('root'), respond))
  const denied = { code: 'permission-denied' }
  t.match(
    await call((respond) => operations.userAdd({ user: 'x', password: 'x' }, as('joe'), respond)),
    denied,
  )
  t.match(await call((respond) => operations.roleDelete('r', undefined, respond)), { code: 'user-empty' })
  t.match(await call((respond) => operations.userList(as('joe'), respond)), denied)
  t.match(await call((respond) => operations.userGet('root', as('joe'), respond)), denied)
  t.match(await call((respond) => operations.userGet('joe', as('joe'), respond)), { roles: ['r'] })
  t.match(await call((respond) => operations.roleGet('r', as('joe'), respond)), { permissions: [permission] })
  t.match(await call((respond) => operations.roleGet('root', as('joe'), respond)), denied)
  t.match(await call((respond) => operations.userList(as('root'), respond)), {
    users: ['cert', 'joe', 'root'],
  })
  t.match(await call((respond) => operations.status(respond)), { isEnabled: true })
  t.match(
    await call((respond) =>
      operations.roleGrantPermission({ role: 'r', permission: undefined }, as('root'), respond),
    ),
    { code: 'permission-not-given' },
  )
})

void t.test('a repeated check of a correct password skips bcrypt', async (t) => {
  const made = await withUsers()
  const start = made.world.nowMs
  await tokenOf(made, 'joe', 'joepw')
  const first = made.world.nowMs - start
  await tokenOf(made, 'joe', 'joepw')
  t.ok(first >= 80 && made.world.nowMs - start - first < 80, `${first} ms, then less`)
})
