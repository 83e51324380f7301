/** The table of `application-verdict.ts`, row by row. One fault lasts from 1,000 to 2,000 ms. */
import t from 'tap'
import { type HistoryOperation, steps } from '../history/history.ts'
import type { ApplicationRecord, CallAttempt, InjectedFault, VolumeUse } from './application-record.ts'
import { judgeApplication } from './application-verdict.ts'

interface Case extends Partial<ApplicationRecord> {
  /** The times of the acknowledged writes. */
  readonly writesMs?: readonly number[]
  /** The times of the writes that the read lacks. */
  readonly lostMs?: readonly number[]
  readonly readMs?: number | 'never'
}

const kill: InjectedFault = {
  kind: 'kill',
  dueMs: 1000,
  startMs: 1000,
  endMs: 2000,
  durationMs: 1000,
  touched: ['pod/a'],
}
const cut: InjectedFault = { ...kill, kind: 'power-cut', touched: ['pod/a', 'pod/b'] }
const unnoticed: InjectedFault = {
  ...kill,
  kind: 'full-disk',
  witness: { isSeen: false, text: 'no write failed' },
}
const disk: VolumeUse = { replica: 'pod/a', name: 'data', isDisk: true, isWritten: true }
const scratch: VolumeUse = { ...disk, name: 'scratch', isDisk: false }
const failure = { atMs: 9000, message: 'refused', isMistake: false }

function attemptAt(callMs: number, more: Partial<CallAttempt> = {}): CallAttempt {
  return {
    client: 'a',
    isWrite: true,
    callMs,
    returnMs: callMs + 1,
    outcome: 'acknowledged',
    hasResponse: true,
    ...more,
  }
}

function judge({ writesMs = [900, 1500, 2500], lostMs = [], readMs = 3000, attempts = [], ...record }: Case) {
  const ok = { type: 'ok', revision: 0, succeeded: true, results: [] } as const
  const timed = (id: number, callMs: number) => ({ id, client: 'a', callMs, returnMs: callMs + 1 })
  const writes = writesMs.map(
    (atMs, id): HistoryOperation => ({
      ...timed(id, atMs),
      request: steps({ type: 'put', key: `${atMs}`, value: '' }),
      outcome: ok,
    }),
  )
  const found = writesMs
    .filter((atMs) => !lostMs.includes(atMs))
    .map((atMs) => ({ key: `${atMs}`, value: '', createRevision: 0, modRevision: 0, version: 0 }))
  const read = {
    request: steps({ type: 'get', key: '', isPrefix: true }),
    outcome: { ...ok, results: [found] },
  }
  const operations = readMs === 'never' ? writes : [...writes, { ...timed(writes.length, readMs), ...read }]
  return judgeApplication(
    { operations },
    {
      driver: 'test',
      hasRealPods: true,
      hasModel: false,
      hasUnawaitedWork: false,
      replicas: ['pod/a', 'pod/b'],
      attempts: [...writesMs.map((atMs) => attemptAt(atMs)), ...attempts],
      silenceMsMax: 500,
      scheduledFaultCount: 1,
      faults: [kill],
      volumes: [],
      unready: [],
      interruptions: [],
      ...record,
    },
  )
}

const calls = { hasModel: true, writesMs: [], readMs: 'never', driver: 'recorder' } as const
const verdicts: readonly (readonly [string, Case, RegExp])[] = [
  ['nothing is wrong', {}, /^held$/],
  ['the client has a mistake', { mistake: 'no return', lostMs: [900] }, /^unknown: .*mistake: no return$/],
  [
    'a lost write was acknowledged while all replicas were off',
    { faults: [cut], lostMs: [1500] },
    /^unknown: .*no replica was running/,
  ],
  [
    'that write may have reached another replica',
    { faults: [{ ...cut, touched: ['pod/a'] }], lostMs: [1500] },
    /^violated: lost-writes$/,
  ],
  ['a write is lost', { faults: [cut], lostMs: [900] }, /^violated: lost-writes$/],
  ['the replicas differ', { lacking: { b: [0] } }, /^violated: divergence$/],
  [
    'they differ, and all lack a write',
    { lacking: { b: [1] }, lostMs: [900] },
    /^violated: lost-writes; divergence$/,
  ],
  ['it fails after the faults', { failure, readMs: 'never' }, /^violated: recovery/],
  [
    'the read has a typo',
    { failure: { ...failure, isMistake: true }, readMs: 'never' },
    /^unknown: .*mistake/,
  ],
  ['it fails after a successful read', { failure }, /^held$/],
  [
    'it fails during the faults',
    { failure: { ...failure, atMs: 1500 }, readMs: 'never' },
    /^unknown: no read succeeded$/,
  ],
  [
    'it fails without a fault',
    { failure, faults: [], readMs: 'never' },
    /^unknown: .*failed without a fault/,
  ],
  ['the run was interrupted', { interruptions: ['SIGINT'] }, /^unknown: SIGINT$/],
  ['a test has no fault', { faults: [], scheduledFaultCount: 0 }, /^unknown: no fault hit anything$/],
  ['a recorder has no schedule', { faults: [], scheduledFaultCount: 0, driver: 'recorder' }, /^held$/],
  [
    'the faults touch no replica',
    { faults: [{ ...kill, touched: [] }] },
    /^unknown: no fault touched a replica/,
  ],
  [
    'the only fault lacks its witness',
    { faults: [unnoticed] },
    /^unknown: the full-disk at 1.0 s does not count, because no write failed; to make it count, store larger/,
  ],
  ['another fault has its witness', { faults: [kill, unnoticed] }, /^held$/],
  ['the writes had stopped', { writesMs: [100, 2500] }, /^unknown: the writes had stopped/],
  [
    'the read came too early',
    { writesMs: [900], readMs: 1500 },
    /^unknown: .*read began before the last fault/,
  ],
  [
    'no call succeeds afterwards',
    { ...calls, attempts: [attemptAt(900)] },
    /^unknown: no operation succeeded after/,
  ],
  ['a call succeeds afterwards', { ...calls, attempts: [attemptAt(900), attemptAt(2001)] }, /^held$/],
  [
    'the data is outside the claim',
    { faults: [cut], volumes: [{ ...disk, isWritten: false }, scratch] },
    /^unknown: .*volume scratch/,
  ],
]

for (const [name, facts, expected] of verdicts)
  t.test(`the verdict if ${name}`, async (t) => {
    const { result, violations, doubts } = judge(facts)
    const reasons = [...violations.map(({ checker }) => checker), ...doubts].join('; ')
    t.match(reasons === '' ? result : `${result}: ${reasons}`, expected)
  })

const refused = attemptAt(900, { client: 'b', outcome: 'unknown', error: 'not primary' })
const warnings: readonly (readonly [string, Case, RegExp])[] = [
  ['a secondary refuses writes', { attempts: [refused] }, /^$/],
  [
    'a former primary refuses writes',
    { attempts: [attemptAt(800, { client: 'b' }), { ...refused, callMs: 2500, returnMs: 2501 }] },
    /^$/,
  ],
  [
    'a client gets no response',
    { attempts: [{ ...refused, hasResponse: false }] },
    /client b never succeeded/,
  ],
  ['the only reader is refused', { attempts: [{ ...refused, isWrite: false }] }, /client b never succeeded/],
  ['a power cut hits a disk', { faults: [cut], volumes: [disk, { ...scratch, isWritten: false }] }, /^$/],
  [
    'it hits the disk of no replica',
    { faults: [{ ...cut, touched: ['pod/b'] }], volumes: [disk] },
    /no power cut hit the disk/,
  ],
  [
    'it spares a directory in use',
    { faults: [cut], volumes: [disk, scratch] },
    /not tested on the volume scratch/,
  ],
  ['all faults are power-offs', { faults: [{ ...cut, kind: 'power-off' }] }, /power-off keeps data/],
  ['one fault is a power-off', { faults: [kill, { ...cut, kind: 'power-off' }] }, /^$/],
  [
    'one fault lacks its witness',
    { faults: [kill, unnoticed] },
    /full-disk at 1.0 s does not count.*outlast the other/,
  ],
  [
    'a recorder has no schedule',
    { faults: [], scheduledFaultCount: 0, driver: 'recorder' },
    /no fault was scheduled/,
  ],
  ['an unawaited write is lost', { hasUnawaitedWork: true, lostMs: [900] }, /lacks no await/],
]

for (const [name, facts, expected] of warnings)
  t.test(`the warnings if ${name}`, async (t) => {
    t.match(judge(facts).coverage.warnings.join('; '), expected)
  })
