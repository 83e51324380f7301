import * as fc from 'fast-check'
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { Compare, TxnOperation, TxnRequest } from '../client/store-client.ts'
import { utf8Bytes } from '../cluster.fixture.ts'
import { bytesOf, keysInSpan, binaryTextOf } from '../model/key-space.ts'
import { type ModelCommand, StoreModel } from '../model/model.ts'
import { findMismatch } from '../model/outcomes.ts'
import { Real, showKeyValue } from './real.fixture.ts'
import { recordChecksum, recordFields, recordKeyText, decodeKeyValue } from './record.ts'
import { scrambled } from './space-hash.ts'

const keyText = fc.constantFrom('a', 'b', 'aa', 'ab', 'b\0', 'c', '\xff', '\xff\xff')
const key = keyText.map(bytesOf)
const rangeEnd = fc.option(fc.oneof(key, fc.constant(Uint8Array.of(0))), { nil: undefined })
const value = fc.string({ unit: fc.constantFrom('x', 'y', '\0'), maxLength: 3 }).map(bytesOf)

const withEnd = ([key, rangeEnd]: [Uint8Array, Uint8Array | undefined]) =>
  rangeEnd === undefined ? { key } : { key, rangeEnd }

const leaseIds = ['0000000000000001', 'f000000000000002'] as const
const lease = fc.option(fc.constantFrom(...leaseIds), { nil: undefined })

const put: fc.Arbitrary<TxnOperation> = fc.record({ type: fc.constant('put' as const), key, value, lease })
const keepingPut: fc.Arbitrary<TxnOperation> = fc
  .record({ key, value, lease, ignoreValue: fc.boolean(), ignoreLease: fc.boolean() })
  .map(({ value, lease, ...rest }) => ({
    type: 'put' as const,
    ...rest,
    value: rest.ignoreValue ? new Uint8Array(0) : value,
    lease: rest.ignoreLease ? undefined : lease,
  }))
const del: fc.Arbitrary<TxnOperation> = fc
  .tuple(key, rangeEnd)
  .map((range) => ({ type: 'delete' as const, ...withEnd(range) }))
const bound = fc.nat(12)
const arrangement = fc.record(
  {
    sort: fc.record({
      order: fc.constantFrom('ascend' as const, 'descend' as const),
      target: fc.constantFrom(
        'key' as const,
        'version' as const,
        'create' as const,
        'mod' as const,
        'value' as const,
      ),
    }),
    minModRevision: bound,
    maxModRevision: bound,
    minCreateRevision: bound,
    maxCreateRevision: bound,
    limit: fc.nat(4),
    keysOnly: fc.boolean(),
  },
  { requiredKeys: [] },
)
/** Revision 1 is a placeholder for the latest revision before the transaction (see `pinned`). */
const read: fc.Arbitrary<TxnOperation> = fc
  .tuple(fc.tuple(key, rangeEnd), fc.constantFrom(0, 1), fc.oneof(fc.constant({}), arrangement))
  .map(([range, revision, rest]) => ({ type: 'range' as const, revision, ...withEnd(range), ...rest }))
const operator = fc.constantFrom('=' as const, '!=' as const, '<' as const, '>' as const)
const compared = fc.oneof(
  fc.record({ target: fc.constant('value' as const), value }),
  fc.record({
    target: fc.constantFrom('mod' as const, 'create' as const, 'version' as const),
    value: fc.integer({ min: -1, max: 12 }),
  }),
  fc.record({
    target: fc.constant('lease' as const),
    value: fc.constantFrom('0000000000000000', ...leaseIds),
  }),
)
const compare: fc.Arbitrary<Compare> = fc
  .tuple(fc.tuple(key, rangeEnd), operator, compared)
  .map(([range, operator, rest]) => ({ ...withEnd(range), operator, ...rest }))
const { txn } = fc.letrec<{ txn: TxnRequest; operation: TxnOperation }>((tie) => ({
  operation: fc.oneof(
    { depthSize: 'small', withCrossShrink: true, maxDepth: 3 },
    { weight: 6, arbitrary: put },
    { weight: 2, arbitrary: keepingPut },
    { weight: 3, arbitrary: del },
    { weight: 3, arbitrary: read },
    { weight: 2, arbitrary: tie('txn').map((request) => ({ type: 'txn' as const, request })) },
  ),
  txn: fc.record({
    compare: fc.array(compare, { maxLength: 2 }),
    success: fc.array(tie('operation'), { maxLength: 4 }),
    failure: fc.array(tie('operation'), { maxLength: 4 }),
  }),
}))

type Step =
  | { readonly do: 'txn'; readonly request: TxnRequest }
  | { readonly do: 'compact'; readonly share: number }
  | { readonly do: 'lease'; readonly id: string }
  | { readonly do: 'garbage'; readonly count: number }
  | { readonly do: 'reload' }

const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 10, arbitrary: txn.map((request) => ({ do: 'txn' as const, request })) },
  {
    weight: 1,
    arbitrary: fc.double({ min: 0, max: 1, noNaN: true }).map((share) => ({ do: 'compact' as const, share })),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant('garbage' as const),
      count: fc.integer({ min: 1, max: 5 }),
    }),
  },
  { weight: 1, arbitrary: fc.constantFrom(...leaseIds).map((id) => ({ do: 'lease' as const, id })) },
  { weight: 1, arbitrary: fc.constant({ do: 'reload' as const }) },
)

function pinned(request: TxnRequest, revision: number): TxnRequest {
  const pin = (operation: TxnOperation): TxnOperation => {
    if (operation.type === 'txn') return { type: 'txn', request: pinned(operation.request, revision) }
    return operation.type === 'range' && operation.revision === 1 ? { ...operation, revision } : operation
  }
  return { ...request, success: request.success.map(pin), failure: request.failure.map(pin) }
}

/** Applies a command to both, and compares the responses. */
function apply(command: ModelCommand, model: StoreModel, real: Real): void {
  const outcome = command.kind === 'txn' ? real.txn(command.request) : real.command(command)
  const mismatch = findMismatch(outcome, model.apply(command, undefined))
  if (mismatch) throw new Error(`${command.kind} ${mismatch}`)
}

function run(step: Step, model: StoreModel, real: Real): void {
  const { revision: latest, compactRevision } = model.state
  switch (step.do) {
    case 'txn':
      return apply({ kind: 'txn', request: pinned(step.request, latest) }, model, real)
    case 'compact': {
      const revision = compactRevision + Math.round((latest - compactRevision) * step.share)
      return apply({ kind: 'compact', revision }, model, real)
    }
    case 'lease':
      apply({ kind: 'lease-revoke', id: step.id }, model, real)
      return apply({ kind: 'lease-grant', id: step.id, ttlMs: 1000 }, model, real)
    case 'garbage':
      real.removeGarbage(step.count)
      return
    case 'reload':
      real.reload()
  }
}

/** Computes the hash from its definition, by scanning all records. */
function hashByWalk(real: Real, revision: number): number {
  const { compactRevision } = real.state.mvcc
  const newer = new Map<string, number>()
  let sum = 0
  for (const recordIdText of [...real.records.keys()].sort().reverse()) {
    const record = defined(real.records.get(recordIdText), 'record')
    const { modRevision, isTombstone } = recordFields(record)
    const key = recordKeyText(record)
    const garbageAt = isTombstone ? modRevision + 1 : (newer.get(key) ?? Number.POSITIVE_INFINITY)
    if (garbageAt > compactRevision && modRevision <= revision) sum += scrambled(recordChecksum(record))
    newer.set(key, modRevision)
  }
  return sum % 2 ** 32
}

function compareHashes({ revision, compactRevision, hash }: Real['state']['mvcc'], real: Real): void {
  for (const at of [Math.max(1, compactRevision, hash.firstRecent), revision]) {
    const found = hash.at(at)
    const wanted = hashByWalk(real, at)
    if (found !== wanted) throw new Error(`hash at ${at}: ${found} instead of ${wanted}`)
  }
}

function compareAll(model: StoreModel, real: Real): void {
  compareHashes(real.state.mvcc, real)
  const everything: [Uint8Array, Uint8Array | undefined][] = [
    [Uint8Array.of(0), Uint8Array.of(0)],
    [utf8Bytes('a'), utf8Bytes('b')],
    [utf8Bytes('a'), undefined],
    [utf8Bytes('b'), Uint8Array.of(0)],
  ]
  if (real.state.mvcc.revision !== model.state.revision)
    throw new Error(`revision ${real.state.mvcc.revision}, not ${model.state.revision}`)
  for (
    let revision = Math.max(1, model.state.compactRevision);
    revision <= model.state.revision;
    revision += 1
  ) {
    for (const [key, end] of everything) {
      const wanted = keysInSpan(model.keysAt(revision), { key, rangeEnd: end }).map(showKeyValue)
      const found = real.range(key, end, revision)
      if (found.lines.join('; ') !== wanted.join('; ')) {
        throw new Error(`at ${revision}: ${found.lines.join('; ')} instead of ${wanted.join('; ')}`)
      }
      if (found.count !== wanted.length || found.more) throw new Error(`at ${revision}: count ${found.count}`)
      const one = real.range(key, end, revision, 1)
      if (one.count !== wanted.length || one.more !== wanted.length > 1)
        throw new Error(`at ${revision}: limit 1`)
    }
  }
  real.state.mvcc.check()
}

void t.test(
  'every key at every readable revision matches the model, across compaction and reload',
  async (t) => {
    await t.resolves(
      fc.assert(
        fc.property(fc.array(step, { minLength: 1, maxLength: 60, size: 'max' }), (steps) => {
          const model = new StoreModel()
          const real = new Real()
          for (const id of leaseIds) apply({ kind: 'lease-grant', id, ttlMs: 1000 }, model, real)
          for (const step of steps) {
            run(step, model, real)
            compareAll(model, real)
          }
          const events = real.changes.flatMap(({ revision, changes }) =>
            changes.map(({ key }) => `${key} ${revision}`),
          )
          const wanted = Array.from({ length: model.state.revision + 1 }, (_, at) => model.eventsAt(at))
            .flat()
            .map(({ kv }) => `${binaryTextOf(kv.key)} ${kv.modRevision}`)
          if (events.sort().join() !== wanted.sort().join()) throw new Error('events')
        }),
        { numRuns: runs(200), seed: 7 },
      ),
    )
  },
)

void t.test('only the newest records remain after compaction and garbage collection', (t) => {
  const real = new Real()
  for (let i = 0; i < 50; i += 1) {
    real.txn({
      compare: [],
      success: [{ type: 'put', key: utf8Bytes(`k${i % 5}`), value: utf8Bytes('v') }],
      failure: [],
    })
  }
  real.txn({ compare: [], success: [{ type: 'delete', key: utf8Bytes('k0') }], failure: [] })
  real.txn({
    compare: [],
    success: [{ type: 'put', key: utf8Bytes('k1'), value: utf8Bytes('w') }],
    failure: [],
  })
  t.ok(real.command({ kind: 'compact', revision: real.state.mvcc.revision }).ok)
  for (let i = 0; i < 20; i += 1) real.removeGarbage(10)
  t.equal(real.records.size, 4)
  t.equal(real.state.mvcc.garbage.pendingCount, 0)
  t.equal(
    real.state.mvcc.sizeBytes,
    [...real.records.values()].reduce((sum, record) => sum + record.length, 0),
  )
  t.end()
})

void t.test('recordIds lists every record once, in revision order', (t) => {
  const real = new Real()
  for (let i = 0; i < 30; i += 1) {
    const puts = Array.from({ length: (i % 3) + 1 }, (_, j) => ({
      type: 'put' as const,
      key: utf8Bytes(`k${(i + j) % 7}`),
      value: utf8Bytes('v'),
    }))
    real.txn({ compare: [], success: puts, failure: [] })
  }
  const recordIds = [...real.state.mvcc.recordIds().inOrder()].map(({ main, sub }) => [main, sub])
  const wanted = real.changes.flatMap(({ revision, changes }) =>
    changes.map((_change, sub) => [revision, sub]),
  )
  t.same(recordIds, wanted)
  t.end()
})

void t.test(
  'a key put and deleted in one transaction is reported, hashed and compacted as two records',
  (t) => {
    const real = new Real()
    const inner = (operation: TxnOperation): TxnOperation => ({
      type: 'txn',
      request: { compare: [], success: [operation], failure: [] },
    })
    real.txn({
      compare: [],
      success: [{ type: 'put', key: utf8Bytes('a'), value: utf8Bytes('0') }],
      failure: [],
    })
    real.txn({
      compare: [],
      success: [
        inner({ type: 'put', key: utf8Bytes('a'), value: utf8Bytes('1') }),
        inner({ type: 'delete', key: utf8Bytes('a') }),
      ],
      failure: [],
    })
    const stored = [...real.state.mvcc.recordIds().inOrder()].map(({ main, sub }) => `${main}/${sub}`)
    t.same(stored, ['2/0', '3/0', '3/1'])
    compareHashes(real.state.mvcc, real)
    real.reload()
    compareHashes(real.state.mvcc, real)
    real.txn({
      compare: [],
      success: [{ type: 'put', key: utf8Bytes('b'), value: utf8Bytes('1') }],
      failure: [],
    })
    real.command({ kind: 'compact', revision: 3 })
    compareHashes(real.state.mvcc, real)
    real.command({ kind: 'compact', revision: 4 })
    for (let i = 0; i < 3; i += 1) real.removeGarbage(10)
    compareHashes(real.state.mvcc, real)
    t.equal(real.records.size, 1)
    t.end()
  },
)

void t.test('a range is counted correctly at both recent and distant revisions', (t) => {
  const real = new Real()
  for (let i = 0; i < 2_000; i += 1) {
    const key = utf8Bytes(`k${String(i).padStart(5, '0')}`)
    real.txn({ compare: [], success: [{ type: 'put', key, value: utf8Bytes('v') }], failure: [] })
  }
  real.txn({
    compare: [],
    success: [{ type: 'delete', key: utf8Bytes('k00'), rangeEnd: utf8Bytes('k01') }],
    failure: [],
  })
  const all = [utf8Bytes('k'), utf8Bytes('l')] as const
  t.match(real.range(...all, 2_001, 1), { count: 2_000, more: true })
  t.match(real.range(...all, 2_002, 1), { count: 1_000, more: true })
  t.match(real.range(...all, 11, 3), { count: 10, more: true, records: { length: 3 } })
  t.match(real.range(utf8Bytes('k'), utf8Bytes('k00005'), 11, 3), { count: 5, more: true })
  t.end()
})

void t.test('keys-only reads use the index for current keys and records for old versions', (t) => {
  const real = new Real()
  const id = '00000000000000aa'
  real.command({ kind: 'lease-grant', id, ttlMs: 1000 })
  const put = (key: string, lease?: string) =>
    real.txn({
      compare: [],
      success: [{ type: 'put', key: utf8Bytes(key), value: utf8Bytes('v'), lease }],
      failure: [],
    })
  put('a')
  put('a', id)
  put('b')
  put('b')
  const { mvcc } = real.state
  const keys = (revision: number) =>
    mvcc
      .range({
        range: { start: 'a', end: 'c' },
        limit: 0,
        revision,
        isKeysOnly: true,
        isCountOnly: false,
        skipsCount: false,
      })
      .records.map((record) => showKeyValue(decodeKeyValue(record)))
  t.same(keys(0), [`a= create 2 mod 3 version 2 lease ${id}`, 'b= create 4 mod 5 version 2'])
  t.same(keys(4), [`a= create 2 mod 3 version 2 lease ${id}`, 'b= create 4 mod 4 version 1'])
  real.records.clear()
  t.same(keys(0).length, 2, 'no record was read')
  t.end()
})
