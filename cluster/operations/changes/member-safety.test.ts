import t from 'tap'
import { messageOf } from '../../../lib/platform/assert.ts'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import type { MemberRow } from '../../supervisor/cluster-status.ts'
import { requireSafe } from './member-safety.ts'

type Report = Pick<MemberRow, 'role' | 'term' | 'healthy'>

const unknown = { pid: null, commitIndex: null, appliedIndex: null, lag: null, fsyncP99Ms: null, upMs: null }
const intact = { cut: false, dataLost: false, restarts: 0, lastChange: null }

/** Removes m1, and returns the outcome and how long it took. */
async function remove(reportsAt: (nowMs: number) => readonly Report[]) {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'supervisor', machine: world.machine('a') }).platform
  const observe = async () => ({
    store: 'skedia' as const,
    quorum: true,
    members: reportsAt(world.nowMs).map((one, index) => ({
      name: `m${index + 1}`,
      ...unknown,
      ...intact,
      ...one,
    })),
  })
  const outcome = requireSafe(clock, observe, { change: 'remove', name: 'm1' })
    .then(() => 'accepted', messageOf)
    .then((result) => ({ result, seconds: Math.round(world.nowMs / 1000) }))
  await world.run(10_000)
  return outcome
}

const follower = { role: 'follower', term: 2, healthy: true }
const leader = { ...follower, role: 'leader' }
const outdated = [leader, { ...follower, term: 3, healthy: false }, follower]

t.test(
  'a lost leader can be removed while the reports of other machines still show it leading',
  async (t) => {
    const current = [
      { ...leader, healthy: false },
      { ...follower, term: 3 },
      { ...leader, term: 3 },
    ]
    t.same(await remove((nowMs) => (nowMs < 1000 ? outdated : current)), { result: 'accepted', seconds: 1 })
  },
)

t.test('a refusal comes at once if the terms agree, and after a limited time if they never do', async (t) => {
  const down = { role: 'down', term: null, healthy: false }
  t.match(await remove(() => [leader, down, follower]), { result: /cannot remove member m1/, seconds: 0 })
  t.match(await remove(() => outdated), { result: /cannot remove member m1/, seconds: 3 })
})
