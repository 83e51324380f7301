import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { Compare, TxnOperation, TxnRequest } from '../client/store-client.ts'
import { utf8Bytes } from '../cluster.fixture.ts'
import { type KeyRange, toKeyRange } from '../mvcc/key.ts'
import { AuthFixture, permit } from './auth.fixture.ts'
import type { Permission } from './actions.ts'
import { checkLeaseRead, checkRead } from './check.ts'

const denied = { ok: false, refusal: { code: 'permission-denied' } }
const allowed = { ok: true }
const lease = '00000000000000aa'

function make(...permissions: Permission[]): AuthFixture {
  const fixture = new AuthFixture()
  fixture.addUser('joe', ...permissions)
  fixture.enable()
  return fixture
}

const put = (key: string, options: { prevKv?: boolean; lease?: string } = {}): TxnOperation => ({
  type: 'put',
  key: utf8Bytes(key),
  value: utf8Bytes('v'),
  ...options,
})
const range = (key: string, rangeEnd?: string): TxnOperation => ({ type: 'range', ...keys(key, rangeEnd) })
const keys = (key: string, rangeEnd?: string) => ({
  key: utf8Bytes(key),
  ...(rangeEnd === undefined ? {} : { rangeEnd: utf8Bytes(rangeEnd) }),
})
const all = (...success: TxnOperation[]): TxnRequest => ({ compare: [], success, failure: [] })
const nested = (request: TxnRequest): TxnRequest => all({ type: 'txn', request })

void t.test('security: every operation and compare in a nested transaction is authorized', (t) => {
  const fixture = make(permit('readwrite', 'a'))
  const compare: Compare = { ...keys('b'), operator: '=', target: 'version', value: 0 }
  const requests = [
    nested(all(put('b'))),
    nested(all(range('b'))),
    nested(nested(all({ type: 'delete', ...keys('b') }))),
    nested({ compare: [], success: [], failure: [range('b')] }),
    nested({ compare: [compare], success: [], failure: [] }),
    { compare: [compare], success: [], failure: [put('a')] },
  ]
  for (const request of requests) t.match(fixture.txnAs('joe', request), denied)
  t.match(fixture.txnAs('joe', nested(nested(all(put('a'), range('a'))))), allowed)
  t.end()
})

void t.test('security: prev_kv requires read permission in puts and deletes, including nested ones', (t) => {
  const fixture = make(permit('write', 'a'), permit('readwrite', 'b'))
  const remove = (key: string): TxnOperation => ({ type: 'delete', ...keys(key), prevKv: true })
  for (const wrap of [all, (...operations: TxnOperation[]) => nested(all(...operations))]) {
    t.match(fixture.txnAs('joe', wrap(put('a'))), allowed)
    t.match(fixture.txnAs('joe', wrap(put('a', { prevKv: true }))), denied)
    t.match(fixture.txnAs('joe', wrap(remove('a'))), denied)
    t.match(fixture.txnAs('joe', wrap(put('b', { prevKv: true }))), allowed)
    t.match(fixture.txnAs('joe', wrap(remove('b'))), allowed)
  }
  t.end()
})

void t.test('security: attaching to or revoking a lease requires write permission on all its keys', (t) => {
  const fixture = make(permit('readwrite', 'a'))
  fixture.real.command({ kind: 'lease-grant', id: lease, ttlMs: 1e9 })
  t.match(fixture.txnAs('joe', all(put('a', { lease }))), allowed)
  t.match(fixture.txnAs('root', all(put('b', { lease }))), allowed)
  t.match(fixture.txnAs('joe', all(put('a', { lease }))), denied)
  t.match(fixture.txnAs('joe', nested(all(put('a', { lease })))), denied)
  t.match(fixture.as('joe', { kind: 'lease-revoke', id: lease }), denied)
  t.throws(() => checkLeaseRead(fixture.real.state, fixture.caller('joe'), lease), {
    code: 'permission-denied',
  })
  t.match(fixture.as('root', { kind: 'lease-revoke', id: lease }), allowed)
  t.end()
})

void t.test('security: permission on one key does not allow an open-ended range or watch from it', (t) => {
  const fixture = make(permit('read', 'k'))
  const check = (key: string, rangeEnd?: string) =>
    checkRead(fixture.real.state, fixture.caller('joe'), keys(key, rangeEnd))
  t.doesNotThrow(() => check('k'))
  t.doesNotThrow(() => check('k', 'k\0'))
  for (const rangeEnd of ['\0', 'l', 'k\0\0'])
    t.throws(() => check('k', rangeEnd), { code: 'permission-denied' })
  t.throws(() => check('k\0'), { code: 'permission-denied' })
  t.end()
})

void t.test('security: admin operations are denied to other users and anonymous callers', (t) => {
  const fixture = make(permit('readwrite', '\0', '\0'))
  const { state } = fixture.real
  t.throws(() => state.auth.checkAdmin(fixture.caller('joe')), { code: 'permission-denied' })
  t.throws(() => state.auth.checkAdmin(undefined), { code: 'user-empty' })
  t.throws(() => state.auth.checkAdmin(fixture.caller('ann')), { code: 'user-not-found' })
  t.doesNotThrow(() => state.auth.checkAdmin(fixture.caller('root')))
  t.match(fixture.as('joe', { kind: 'auth', action: { type: 'disable' } }), denied)
  t.match(fixture.as(undefined, { kind: 'auth', action: { type: 'disable' } }), {
    refusal: { code: 'user-empty' },
  })
  t.equal(state.auth.isEnabled, true)
  t.end()
})

void t.test('security: permissions are still checked while an alarm is active', (t) => {
  const fixture = make(permit('readwrite', 'a'))
  const alarm = { memberId: 'm1', alarm: 'nospace', isAutomatic: false } as const
  fixture.real.command({ kind: 'alarm', action: 'activate', ...alarm })
  const remove = (key: string): TxnOperation => ({ type: 'delete', ...keys(key) })
  t.match(fixture.txnAs('joe', all(remove('b'))), denied)
  t.match(fixture.txnAs('joe', all(remove('a'))), allowed)
  t.match(fixture.as('joe', { kind: 'auth', action: { type: 'disable' } }), denied)
  t.end()
})

void t.test(
  'a write proposed with auth disabled is rejected if auth is enabled before it is applied',
  (t) => {
    const fixture = make()
    t.match(fixture.txnAs(undefined, all(put('a'))), { refusal: { code: 'user-empty' } })
    t.match(fixture.txnAs(undefined, all()), { refusal: { code: 'user-empty' } })
    t.end()
  },
)

void t.test('a permission revoked between check and apply cannot be used', (t) => {
  const fixture = make(permit('readwrite', 'a'))
  const caller = fixture.caller('joe')
  fixture.as('root', {
    kind: 'auth',
    action: { type: 'role-revoke-permission', role: 'joe', key: 'a', rangeEnd: '' },
  })
  t.throws(() => checkRead(fixture.real.state, caller, keys('a')), { code: 'auth-old-revision' })
  t.throws(() => checkRead(fixture.real.state, fixture.caller('joe'), keys('a')), {
    code: 'permission-denied',
  })
  t.end()
})

void t.test('everything is allowed while auth is disabled', (t) => {
  const fixture = new AuthFixture()
  t.match(fixture.txnAs('ann', all(put('a'))), allowed)
  t.doesNotThrow(() => checkRead(fixture.real.state, undefined, keys('\0', '\0')))
  t.end()
})

// A naive reference model that checks a range point by point.

interface Need {
  readonly access: 'read' | 'write'
  readonly range: KeyRange
}

const isWithin = (at: string, { start, end }: KeyRange) => at >= start && (end === undefined || at < end)

function needsOf(request: TxnRequest): Need[] {
  const needs: Need[] = request.compare.map(({ key, rangeEnd }) => ({
    access: 'read',
    range: toKeyRange(key, rangeEnd),
  }))
  for (const operation of [...request.success, ...request.failure]) {
    if (operation.type === 'txn') {
      needs.push(...needsOf(operation.request))
    } else {
      const keyRange = toKeyRange(operation.key, operation.type === 'put' ? undefined : operation.rangeEnd)
      if (operation.type === 'range' || operation.prevKv) needs.push({ access: 'read', range: keyRange })
      if (operation.type !== 'range') needs.push({ access: 'write', range: keyRange })
    }
  }
  return needs
}

/** Permission changes only at range bounds, so it is enough to check the start and each bound inside. */
function isPermitted(permissions: readonly Permission[], need: Need): boolean {
  const granted = permissions
    .filter(({ type }) => type === need.access || type === 'readwrite')
    .map(({ key, rangeEnd }) => toKeyRange(utf8Bytes(key), rangeEnd === '' ? undefined : utf8Bytes(rangeEnd)))
  const bounds = granted.flatMap(({ start, end }) => (end === undefined ? [start] : [start, end]))
  const points = [need.range.start, ...bounds.filter((bound) => isWithin(bound, need.range))]
  return points.every((point) => granted.some((each) => isWithin(point, each)))
}

const anyKey = fc.constantFrom('a', 'a\0', 'ab', 'b', 'b\0', 'c', 'd')
const anyEnd = fc.option(fc.constantFrom('a\0', 'ab', 'b', 'b\0', 'c', 'd', 'e', '\0'), { nil: undefined })
const anyKeys = fc.tuple(anyKey, anyEnd).map(([key, rangeEnd]) => keys(key, rangeEnd))
const anyPermission: fc.Arbitrary<Permission> = fc
  .record({
    type: fc.constantFrom('read' as const, 'write' as const, 'readwrite' as const),
    key: anyKey,
    rangeEnd: anyEnd.map((end) => end ?? ''),
  })
  .filter(({ key, rangeEnd }) => rangeEnd === '' || rangeEnd === '\0' || key < rangeEnd)
const anyLeaf: fc.Arbitrary<TxnOperation> = fc.oneof(
  fc.tuple(anyKey, fc.boolean()).map(([key, prevKv]) => put(key, { prevKv })),
  fc.tuple(anyKeys, fc.boolean()).map(([at, prevKv]) => ({ type: 'delete' as const, ...at, prevKv })),
  anyKeys.map((at) => ({ type: 'range' as const, ...at })),
)
const anyCompare: fc.Arbitrary<Compare> = anyKeys.map((at) => ({
  ...at,
  operator: '>' as const,
  target: 'mod' as const,
  value: 0,
}))
const { anyTxn } = fc.letrec<{ anyTxn: TxnRequest; operation: TxnOperation }>((tie) => ({
  anyTxn: fc.record({
    compare: fc.array(anyCompare, { maxLength: 1 }),
    success: fc.array(tie('operation'), { maxLength: 2 }),
    failure: fc.array(tie('operation'), { maxLength: 1 }),
  }),
  operation: fc.oneof(
    { depthSize: 'small', withCrossShrink: true },
    anyLeaf,
    tie('anyTxn').map((request) => ({ type: 'txn' as const, request })),
  ),
}))

void t.test('random transactions are permitted exactly when the reference model permits them', async (t) => {
  const verdicts = { allowed: 0, denied: 0 }
  await fc.assert(
    fc.property(fc.array(anyPermission, { maxLength: 5 }), anyTxn, (permissions, request) => {
      const unique = new Map(permissions.map((each) => [`${each.key} ${each.rangeEnd}`, each]))
      const fixture = make(...unique.values())
      const { revision } = fixture.real.state.mvcc
      const outcome = fixture.txnAs('joe', request)
      const isExpected = needsOf(request).every((need) => isPermitted([...unique.values()], need))
      const code = outcome.ok ? 'ok' : outcome.refusal.code
      verdicts[isExpected ? 'allowed' : 'denied'] += 1
      if (isExpected) return code !== 'permission-denied'
      return code === 'permission-denied' && fixture.real.state.mvcc.revision === revision
    }),
    { numRuns: runs(500) },
  )
  t.ok(verdicts.allowed > 50 && verdicts.denied > 50, JSON.stringify(verdicts))
})
