import t from 'tap'
import { putTransaction } from '../cluster.fixture.ts'
import { Real } from '../mvcc/real.fixture.ts'
import { StoreState } from './apply.ts'
import { decodeMetadata, encodeMetadata, restoreMetadata } from './metadata.ts'

const id = '00000000000000aa'
const nospace = { memberId: '1'.repeat(16), alarm: 'nospace' as const, isAutomatic: true }
const corrupt = { memberId: '2'.repeat(16), alarm: 'corrupt' as const, isAutomatic: false }

/** Returns a state with leases and alarms. */
function filled(): Real {
  const real = new Real()
  real.command({ kind: 'lease-grant', id, ttlMs: 5000 }, 700)
  real.command({ kind: 'alarm', action: 'activate', ...nospace })
  real.command({ kind: 'alarm', action: 'activate', ...corrupt })
  return real
}

function restored(metadata: Uint8Array): StoreState {
  const state = new StoreState(() => {
    throw new Error('there are no records')
  })
  restoreMetadata(state, decodeMetadata(metadata, 'the point'))
  return state
}

void t.test('leases, alarms and the cluster level round-trip through the metadata', (t) => {
  const { state } = filled()
  const metadata = encodeMetadata(state, { withTables: true })
  const back = restored(metadata)
  t.same(back.alarms.list(), [corrupt, nospace])
  t.same(back.leases.list(), [{ id, ttlMs: 5000, expiresAtMs: 5700 }])
  t.same([back.level, back.index, back.leases.clockMs], [2, state.index, 700])
  t.same(encodeMetadata(back, { withTables: true }), metadata, 're-encoding gives the same bytes')
  t.end()
})

void t.test('the level never decreases, and alarms still apply after a restart', (t) => {
  const real = filled()
  real.command({ kind: 'raise-level', level: 1 })
  t.equal(real.state.level, 2)
  t.match(real.txn(putTransaction('a', '1')), { refusal: { code: 'no-space' } })
  const back = restored(encodeMetadata(real.state, { withTables: true }))
  t.equal(back.alarms.has('nospace'), true)
  t.match(real.command({ kind: 'alarm', action: 'deactivate', ...nospace }), { alarms: [nospace] })
  t.match(real.command({ kind: 'alarm', action: 'deactivate', ...nospace }), { alarms: [] })
  t.match(real.txn(putTransaction('a', '1')), { ok: true })
  t.end()
})
