import t from 'tap'
import { utf8Bytes, putTransaction } from '../cluster.fixture.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { toTerm } from '../../raft/index.ts'
import { LeaseTable } from './lease-table.ts'
import { LeaseClock } from '../server/lease-clock.ts'

const id = '00000000000000ff'

void t.test('an expired lease deletes its keys at one revision', (t) => {
  const real = new Real()
  real.command({ kind: 'lease-grant', id, ttlMs: 5000 }, 1000)
  real.txn(putTransaction('a', '1', { lease: id }))
  real.txn(putTransaction('b', '1', { lease: id }))
  real.txn(putTransaction('c', '1'))
  t.ok(real.command({ kind: 'lease-expire', ids: [id] }, 6000).ok)
  t.equal(real.state.mvcc.revision, 5)
  t.same(
    ['a', 'b', 'c'].map((key) => real.state.mvcc.get(key) !== undefined),
    [false, false, true],
  )
  t.equal(real.state.leases.size, 0)
  t.end()
})

void t.test('a lease survives if it is renewed before its expiry is applied', (t) => {
  const real = new Real()
  real.command({ kind: 'lease-grant', id, ttlMs: 5000 }, 0)
  real.command({ kind: 'lease-keep-alive', id }, 4000)
  real.command({ kind: 'lease-expire', ids: [id] }, 5500)
  t.equal(real.state.leases.has(id), true)
  real.command({ kind: 'lease-expire', ids: [id] }, 9000)
  t.equal(real.state.leases.has(id), false)
  t.end()
})

void t.test('an entry with an older timestamp does not move the lease clock back', (t) => {
  const real = new Real()
  real.command({ kind: 'tick' }, 4000)
  real.command({ kind: 'tick' }, 1000)
  t.equal(real.state.leases.clockMs, 4000)
  real.command({ kind: 'lease-grant', id, ttlMs: 2000 }, 500)
  t.match(real.state.leases.list(), [{ expiresAtMs: 6000 }])
  t.end()
})

void t.test('a revoked lease cannot be renewed or revoked again', (t) => {
  const real = new Real()
  real.command({ kind: 'lease-grant', id, ttlMs: 2000 })
  t.match(real.command({ kind: 'lease-grant', id, ttlMs: 2000 }), { refusal: { code: 'lease-exists' } })
  t.ok(real.command({ kind: 'lease-revoke', id }).ok)
  t.match(real.command({ kind: 'lease-keep-alive', id }), { refusal: { code: 'lease-not-found' } })
  t.match(real.command({ kind: 'lease-revoke', id }), { refusal: { code: 'lease-not-found' } })
  t.end()
})

void t.test('a put with no lease or another lease detaches the key from its old lease', (t) => {
  const real = new Real()
  const other = '00000000000000aa'
  for (const each of [id, other]) real.command({ kind: 'lease-grant', id: each, ttlMs: 2000 })
  real.txn(putTransaction('a', '1', { lease: id }))
  real.txn(putTransaction('b', '1', { lease: id }))
  real.txn(putTransaction('a', '2'))
  real.txn(putTransaction('b', '2', { lease: other }))
  real.command({ kind: 'lease-revoke', id })
  t.same(
    ['a', 'b'].map((key) => real.state.mvcc.get(key) !== undefined),
    [true, true],
  )
  t.same(real.state.mvcc.keysOfLease(other), ['b'])
  t.ok(utf8Bytes('a'))
  t.end()
})

void t.test('etcd 12291: the lease clock ignores the wall clock', (t) => {
  let monotonicMs = 1_000
  let wallMs = 1e12
  const clock = {
    slowdown: () => 1,
    monotonicMs: () => monotonicMs,
    wallMs: () => wallMs,
    setTimer: () => ({ cancel: () => {} }),
  }
  const leaseClock = new LeaseClock(clock, () => 5_000)
  leaseClock.lead(toTerm(3))
  t.equal(leaseClock.nowMs(), 5_000, 'the clock stops until an entry from the current term is applied')
  leaseClock.applied(toTerm(3))
  wallMs += 1e10
  monotonicMs += 700
  t.equal(leaseClock.nowMs(), 5_700)
  wallMs -= 2e10
  t.equal(leaseClock.nowMs(), 5_700)
  t.end()
})

void t.test('expired leases are found after any sequence of grants, renewals and revocations', (t) => {
  const table = new LeaseTable()
  const ids = (clockMs: number, countMax = 9) => table.expired(clockMs, countMax).map((lease) => lease.id)
  table.grant('a', 5_000)
  t.same(ids(4_000), [])
  table.grant('b', 2_000)
  t.same(ids(3_000), ['b'])
  t.same(ids(6_000), ['b', 'a'])
  t.same(ids(6_000, 1), ['b'])
  table.revoke('b')
  table.advance(4_000)
  table.keepAlive('a')
  t.same(ids(6_000), [])
  t.same(ids(8_999), [])
  t.same(ids(9_000), ['a'])
  t.end()
})
