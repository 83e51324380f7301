import t from 'tap'
import { type OkOutcome, type Delivery, type History, steps, type WatchRecord } from '../history/history.ts'
import { checkHistory } from './check-history.ts'
import { get, put, ScriptedHistory } from './scripted-history.fixture.ts'
import { checkFaultEffects } from './fault-effects.ts'

const done: OkOutcome = { type: 'ok', revision: 0, succeeded: true, results: [] }
const both = steps(...put('x', '2').success, ...put('y', '2').success)
const remove = (key: string) => steps({ type: 'delete', key, isPrefix: true })
/** Revisions 2, 3 and 4. */
const begun = () => new ScriptedHistory().run(put('x', '1')).run(both).run(put('x', '3')).run(get('x'))
const leased = () =>
  begun()
    .note({ type: 'grant', ttlSeconds: 2 }, { ...done, lease: 'L' })
    .run(put('l/a', '5', 'L'))
    .run(put('l/b', '6', 'L'))
const revoked = () => leased().note({ type: 'revoke', lease: 'L' }, done)
const rejectedAt = (revision: number) =>
  begun()
    .note({ type: 'compact', revision: 3 }, done)
    .note(
      { type: 'local-read', get: { type: 'get', key: 'x' }, revision },
      { type: 'failed', code: 'compacted' },
    )

/** Adds a second watch whose deliveries are those of the first, modified by `twist`. */
function watched(
  twist: (delivery: Delivery) => Delivery | readonly Delivery[],
  rest: Partial<WatchRecord> = {},
): History {
  const history = begun().history()
  return {
    ...history,
    watches: history.watches.flatMap((watch) => [
      watch,
      { ...watch, deliveries: watch.deliveries.flatMap(twist), ...rest },
    ]),
  }
}

const correct: Readonly<Record<string, ScriptedHistory | History>> = {
  'an unknown write that took effect': begun().run(put('x', '4'), { observed: 'unknown' }).run(get('x')),
  'an unknown write that did not': begun()
    .run(put('x', '4'), { observed: 'unknown', isLost: true })
    .run(get('x')),
  'unknown deletes of which only one fits the later commit': begun()
    .run(remove('x'), { observed: 'unknown', isLost: true })
    .run({ ...remove('x'), guards: [{ key: 'x', value: '3' }] }, { observed: 'unknown' })
    .run(put('x', '4'))
    .background(remove('x'))
    .run(get('x')),
  'a read below the compact revision that is rejected': rejectedAt(2),
  'a lease that expires in time': leased().wait(2000).background(remove('l/')),
  'a lease that is revoked': revoked().background(remove('l/')),
  'two watches that agree': watched((delivery) => delivery),
  'lists that grow': begun()
    .run(put('a/1', '1'))
    .run(put('a/1', '1,2'), { observed: 'unknown' })
    .run(get('a/1')),
}

const wrong: Readonly<Record<string, readonly [ScriptedHistory | History, RegExp]>> = {
  'a lost write': [
    begun().run(put('x', '4'), { isLost: true }),
    /witness: an acknowledged write is not in the log/,
  ],
  'a stale value': [begun().run(get('x'), { isStale: true }), /witness: a response has x=2/],
  'a stale revision': [
    begun()
      .run(get('x'), { spanMs: [900, 901] })
      .run(put('y', '4')),
    /witness: .* another had returned with revision 5/,
  ],
  'a read behind a watch': [
    begun()
      .run(get('x'), { spanMs: [900, 901] })
      .run(put('y', '4'), { observed: 'unknown' }),
    /witness: .* a watch had delivered/,
  ],
  'a rejected write that took effect': [
    begun().run(put('x', '4'), { observed: 'failed' }),
    /witness: .* no request accounts for/,
  ],
  'a write applied twice': [
    begun().run(put('x', '4'), { observed: 'unknown' }).background(put('x', '4')),
    /witness: revision 6 .* no request/,
  ],
  'a guard on old data': [
    begun().run({ ...put('z', '4'), guards: [{ key: 'x', value: '2' }] }, { isStale: true }),
    /witness: .* wrong branch/,
  ],
  'a read at the compact revision that is rejected': [rejectedAt(3), /witness: revision 3 was rejected/],
  'a gap in a watch': [
    watched((each) => (each.revision === 3 ? [] : each)),
    /watches: .* skipped revision 3/,
  ],
  'a repeated event': [watched((each) => [each, each]), /watches: .* after it had reached 2/],
  'half a revision': [
    watched((each) => ({ ...each, changes: each.changes.slice(0, 1) })),
    /watches: .* where another delivered/,
  ],
  'progress ahead of events': [
    watched((each) => [{ ...each, changes: [] }, each]),
    /watches: .* skipped revision 2/,
  ],
  'an event of another key': [
    watched((each) => each, { keys: { key: 'y' } }),
    /watches: .* has nothing for it/,
  ],
  'a missing previous entry': [
    watched((each) => ({
      ...each,
      changes: each.changes.map((change) => ({ ...change, previous: undefined })),
    })),
    /watches: .* replaced nothing/,
  ],
  'a watch that reports a compaction that never happened': [
    watched(() => [], { error: { code: 'compacted', atMs: 50 } }),
    /watches: .* ended as compacted/,
  ],
  'an early expiry': [leased().wait(1500).background(remove('l/')), /leases: .* early/],
  'a key that outlives its lease': [
    leased().wait(2000).background(remove('l/a')),
    /leases: .* l\/b outlived/,
  ],
  'a revoke without effect': [revoked().run(get('l/a')), /leases: .* alive after/],
  'a lease that comes back': [
    leased()
      .wait(2000)
      .background(remove('l/'))
      .run(put('l/c', '7', 'L')),
    /leases: .* had ended/,
  ],
  'a forgotten lease': [
    leased().note(put('l/c', '7', 'L'), { type: 'failed', code: 'lease-not-found' }),
    /leases: .* not found before/,
  ],
  'a lost append': [
    begun().run(put('a/1', '1')).run(put('a/1', '2'), { isStale: true }),
    /list-append: .* was lost/,
  ],
  'a read of a rejected append': [
    begun().run(put('a/1', '1'), { observed: 'failed' }).run(get('a/1')),
    /list-append: .* rejected/,
  ],
  'a stale list': [
    begun().run(put('a/1', '1')).run(get('a/1'), { isStale: true }),
    /list-append: .* cycle.* returned before/,
  ],
  'write skew': [
    begun()
      .run(steps(...get('a/1').success, ...put('a/2', '1').success), { spanMs: [45, 70] })
      .run(steps(...get('a/2').success, ...put('a/1', '2').success), { isStale: true }),
    /list-append: .* missed the append of #\d, which missed the append of/,
  ],
}

const verdictOn = (given: ScriptedHistory | History) =>
  checkHistory(given instanceof ScriptedHistory ? given.history() : given)

t.test('correct histories pass', async (t) => {
  for (const [name, given] of Object.entries(correct))
    t.same(verdictOn(given), { result: 'held', violations: [], doubts: [] }, name)
})

t.test('each anomaly is found by the intended checker', async (t) => {
  for (const [name, [given, finding]] of Object.entries(wrong))
    t.match(
      verdictOn(given)
        .violations.map(({ checker, message }) => `${checker}: ${message}`)
        .join('\n'),
      finding,
      name,
    )
})

t.test('a fast clock excuses an early expiry', async (t) => {
  t.equal(
    checkHistory(leased().wait(1500).background(remove('l/')).history(), { clockRateMax: 2 }).result,
    'held',
  )
})

t.test('a run that tested too little is inconclusive', async (t) => {
  const stalled = { ...begun().history(), stalls: ['no write succeeded'] }
  const injection = {
    fault: { kind: 'kill', target: 'm1', atMs: 0, durationMs: 1 },
    targets: ['m1'],
    startMs: 0,
    endMs: 1,
  } as const
  t.equal(verdictOn(new ScriptedHistory()).result, 'unknown')
  t.equal(verdictOn({ ...begun().history(), watches: [] }).result, 'unknown')
  t.equal(checkHistory(stalled).result, 'unknown')
  t.equal(checkHistory(stalled, { isTimeVirtual: true }).result, 'violated')
  t.equal(checkFaultEffects(['kill'], [injection]).result, 'unknown')
  t.equal(checkFaultEffects(['kill'], [{ ...injection, evidence: 'it stopped responding' }]).result, 'held')
})
