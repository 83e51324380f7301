import t from 'tap'
import { StoreState } from './apply.ts'
import { putOf } from './cluster.fixture.ts'
import { Real } from './mvcc/model.fixture.ts'
import { decodeStatePoint, encodeStatePoint, restoreStatePoint } from './state-codec.ts'

const id = '00000000000000aa'
const nospace = { memberId: '1'.repeat(16), alarm: 'nospace' as const, isAutomatic: true }
const corrupt = { memberId: '2'.repeat(16), alarm: 'corrupt' as const, isAutomatic: false }

/** A state with all that a point holds. */
function filled(): Real {
  const real = new Real()
  real.command({ kind: 'lease-grant', id, ttlMs: 5000 }, 700)
  real.command({ kind: 'alarm', action: 'activate', ...nospace })
  real.command({ kind: 'alarm', action: 'activate', ...corrupt })
  return real
}

function restored(point: Uint8Array): StoreState {
  const state = new StoreState(() => {
    throw new Error('there are no records')
  })
  restoreStatePoint(state, decodeStatePoint(point, 'the point'))
  return state
}

void t.test('leases, alarms and the level come back from a state point', (t) => {
  const { state } = filled()
  const point = encodeStatePoint(state, { withTables: true })
  const back = restored(point)
  t.same(back.alarms.list(), [corrupt, nospace])
  t.same(back.leases.list(), [{ id, ttlMs: 5000, expiresAtMs: 5700 }])
  t.same([back.level, back.index, back.leases.clockMs], [2, state.index, 700])
  t.same(encodeStatePoint(back, { withTables: true }), point, 'and are written as the same bytes')
  t.end()
})

void t.test('the level rises, never falls, and what an alarm refuses is refused after a restart too', (t) => {
  const real = filled()
  real.command({ kind: 'raise-level', level: 1 })
  t.equal(real.state.level, 2)
  t.match(real.txn(putOf('a', '1')), { refusal: { code: 'no-space' } })
  const back = restored(encodeStatePoint(real.state, { withTables: true }))
  t.equal(back.alarms.has('nospace'), true)
  t.match(real.command({ kind: 'alarm', action: 'deactivate', ...nospace }), { alarms: [nospace] })
  t.match(real.command({ kind: 'alarm', action: 'deactivate', ...nospace }), { alarms: [] })
  t.match(real.txn(putOf('a', '1')), { ok: true })
  t.end()
})
