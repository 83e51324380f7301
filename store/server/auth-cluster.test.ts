import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { Caller } from '../auth/actions.ts'
import { permit } from '../auth/auth.fixture.ts'
import { ClusterFixture, type FixtureMember, putTransaction } from '../cluster.fixture.ts'
import type { AuthOperations } from './auth.ts'
import type { StoreService } from './service.ts'

const serviceOf = (at: FixtureMember): StoreService =>
  defined(at.member, `running member ${at.name}`).inspect.service

type Invoke<T> = (respond: (result: T | Error) => void) => void

class World {
  readonly cluster: ClusterFixture

  constructor(seed: bigint) {
    this.cluster = new ClusterFixture({
      seed,
      config: {
        raftTuning: { snapshotEntries: 20, catchUpEntries: 5, walSegmentBytes: 4096, maxInflightMessages: 4 },
      },
    })
  }

  async start(): Promise<void> {
    await this.cluster.start()
    await this.cluster.waitForLeader()
    await this.cluster.waitUntilFormed()
  }

  invoke<T>(run: Invoke<T>): Promise<T | Error> {
    return this.cluster.settle(new Promise((resolve) => run(resolve)))
  }

  /** Runs an auth operation on a member. */
  on<T>(at: FixtureMember, run: (operations: AuthOperations, respond: (result: T | Error) => void) => void) {
    return this.invoke<T>((respond) => run(serviceOf(at).auth, respond))
  }

  async addUsers(at: FixtureMember): Promise<void> {
    const anonymous = undefined
    await this.on(at, (auth, done) => auth.userAdd({ user: 'root', password: 'r' }, anonymous, done))
    await this.on(at, (auth, done) => auth.userGrantRole({ user: 'root', role: 'root' }, anonymous, done))
    await this.on(at, (auth, done) => auth.userAdd({ user: 'joe', password: 'j' }, anonymous, done))
    await this.on(at, (auth, done) => auth.roleAdd('keys', anonymous, done))
    const grant = { role: 'keys', permission: permit('readwrite', 'k', 'l') }
    await this.on(at, (auth, done) => auth.roleGrantPermission(grant, anonymous, done))
    await this.on(at, (auth, done) => auth.userGrantRole({ user: 'joe', role: 'keys' }, anonymous, done))
  }

  async tokenOf(at: FixtureMember, user: string, password: string): Promise<string> {
    const result = await this.on<{ token: string }>(at, (auth, done) =>
      auth.authenticate({ user, password }, done),
    )
    if (result instanceof Error) throw result
    return result.token
  }

  callerOf(at: FixtureMember, token: string): Promise<{ caller: Caller | undefined } | Error> {
    return this.on(at, (auth, done) =>
      auth.callerOf({ token }, (caller) => done(caller instanceof Error ? caller : { caller })),
    )
  }

  /** Returns each member's users, roles, revision and key space hash. */
  states(): readonly unknown[] {
    return this.cluster.members.map((at) => {
      const { state } = serviceOf(at).replica.machine
      const { mvcc } = state
      return [state.index, mvcc.revision, state.auth.contents(), mvcc.hash.at(mvcc.revision)]
    })
  }

  async converge(): Promise<void> {
    const isSame = () =>
      new Set(this.cluster.members.map((at) => serviceOf(at).replica.machine.state.index)).size === 1
    await this.cluster.world.runUntil(isSame, 20_000)
  }
}

void t.test('etcd 14571: members stay consistent when auth is enabled under load', async (t) => {
  const world = new World(1n)
  await world.start()
  const { cluster } = world
  const [first, second] = cluster.members
  if (!first || !second) return
  await world.addUsers(first)
  const outcomes = new Map<string, number>()
  const load = async (at: FixtureMember, name: string) => {
    for (let index = 0; index < 40; index += 1) {
      const request = putTransaction(`${name}${index}`, 'v')
      const result = await new Promise((resolve) =>
        serviceOf(at).operationsFor(undefined).kv.txn(request, resolve),
      )
      const code = result instanceof Error && 'code' in result ? String(result.code) : 'ok'
      outcomes.set(code, (outcomes.get(code) ?? 0) + 1)
    }
  }
  const loads = Promise.all(cluster.members.map((at) => load(at, at.name)))
  await cluster.world.run(10)
  t.notOk((await world.on(second, (auth, done) => auth.enable(undefined, done))) instanceof Error)
  await cluster.settle(loads)
  await world.converge()
  const [one, ...others] = world.states()
  for (const other of others) t.strictSame(other, one)
  t.ok((outcomes.get('ok') ?? 0) > 0 && (outcomes.get('user-empty') ?? 0) > 0, JSON.stringify([...outcomes]))
})

void t.test('after a snapshot install, a member has the users and can issue and accept tokens', async (t) => {
  const world = new World(2n)
  await world.start()
  const { cluster } = world
  const leader = await cluster.waitForLeader()
  const behind = defined(
    cluster.members.find((at) => at !== leader),
    'follower',
  )
  cluster.kill(behind)
  await world.addUsers(leader)
  await world.on(leader, (auth, done) => auth.enable(undefined, done))
  const root = await world.tokenOf(leader, 'root', 'r')
  for (let index = 0; index < 60; index += 1) {
    const found = await world.callerOf(leader, root)
    const caller = found instanceof Error ? undefined : found.caller
    const request = putTransaction(`k${index}`, 'v')
    await world.invoke((respond) => serviceOf(leader).operationsFor(caller).kv.txn(request, respond))
  }
  await cluster.restart(behind)
  await world.converge()
  const [one, ...others] = world.states()
  for (const other of others) t.strictSame(other, one)
  t.match(await world.callerOf(behind, root), { code: 'invalid-auth-token' })
  const joe = await world.tokenOf(behind, 'joe', 'j')
  for (const at of cluster.members) t.match(await world.callerOf(at, joe), { caller: { user: 'joe' } })
})

void t.test('a member that catches up by snapshot refuses a token that was revoked meanwhile', async (t) => {
  const world = new World(4n)
  await world.start()
  const { cluster } = world
  const leader = await cluster.waitForLeader()
  const behind = defined(
    cluster.members.find((at) => at !== leader),
    'follower',
  )
  await world.addUsers(leader)
  await world.on(leader, (auth, done) => auth.enable(undefined, done))
  const joe = await world.tokenOf(leader, 'joe', 'j')
  t.match(await world.callerOf(behind, joe), { caller: { user: 'joe' } })
  cluster.world.network.links.cut(leader.name, behind.name)
  const root = () => serviceOf(leader).auth.callerOfCertificate('root')
  const change = { user: 'joe', password: 'k' }
  // The first appends are delivered late, so the change comes after them.
  for (let index = 0; index < 100; index += 1) {
    if (index === 10) await world.on(leader, (auth, done) => auth.userChangePassword(change, root(), done))
    await world.invoke((respond) =>
      serviceOf(leader).operationsFor(root()).kv.txn(putTransaction('k', 'v'), respond),
    )
  }
  cluster.world.network.links.healAll()
  await world.converge()
  t.match(await world.callerOf(behind, joe), { code: 'invalid-auth-token' })
})

void t.test(
  'any member accepts user changes, and a revoked permission takes effect on all members',
  async (t) => {
    const world = new World(3n)
    await world.start()
    const { cluster } = world
    const [first, second, third] = cluster.members
    if (!first || !second || !third) return
    await world.addUsers(first)
    await world.on(second, (auth, done) => auth.enable(undefined, done))
    const joe = await world.tokenOf(third, 'joe', 'j')
    const found = await world.callerOf(first, joe)
    const before = found instanceof Error ? undefined : found.caller
    const put = (caller: Caller | undefined) =>
      world.invoke((respond) =>
        serviceOf(first).operationsFor(caller).kv.txn(putTransaction('k', 'v'), respond),
      )
    t.notOk((await put(before)) instanceof Error)
    const root = { user: 'root', authRevision: Number.MAX_SAFE_INTEGER }
    const revoke = { role: 'keys', key: 'k', rangeEnd: 'l' }
    await world.on(third, (auth, done) => auth.roleRevokePermission(revoke, root, done))
    await world.converge()
    t.match(await put(before), { code: 'auth-old-revision' })
    const again = await world.callerOf(first, joe)
    t.match(await put(again instanceof Error ? undefined : again.caller), { code: 'permission-denied' })
  },
)
