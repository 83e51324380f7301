/** The rows of the matrix with traffic, and failures that must not be taken for a lost machine. */
import t from 'tap'
import type { Schedule } from '../../../../lib/faults/fault.ts'
import { isDefined } from '../../../../lib/platform/narrowing.ts'
import { progressLayer } from './layer.ts'

t.setTimeout(600_000)

const atMs = 8000

async function freeze(targets: readonly string[], storeLeader: string, gapMsMax: number) {
  const schedule: Schedule = targets.map((target) => ({ kind: 'pause', target, atMs, durationMs: 1600 }))
  const scenario = { scope: 'progress', seed: '1', schedule, traffic: { storeLeader, gapMsMax } }
  const { run } = await progressLayer.run(progressLayer.parse(scenario), {})
  const processesThatLogged = (text: string) =>
    (run.log ?? [])
      .filter((line) => line.includes(text))
      .map((line) => line.split(' ')[1])
      .filter(isDefined)
      .sort()
  return {
    violations: run.verdict.violations,
    leaders: processesThatLogged('became leader'),
    evictions: processesThatLogged('closing the connections').length,
  }
}

for (const [role, storeLeader] of Object.entries({ leader: 'm1', follower: 'm2' }))
  t.test(`a frozen machine with both Leases and the store's ${role} costs at most 1 s`, async (t) => {
    const outcome = await freeze(['m1', 'a1', 'c1', 's1'], storeLeader, 1000)
    t.same(outcome, { violations: [], leaders: ['c1', 'c2', 's1', 's2'], evictions: 1 })
  })

t.test('a frozen apiserver costs at most 1.5 s, and moves no Lease', async (t) => {
  t.same(await freeze(['a1'], 'm1', 1500), { violations: [], leaders: ['c1', 's1'], evictions: 1 })
})

t.test("a frozen store leader moves no Lease, and closes no client's connection", async (t) => {
  t.same(await freeze(['m1'], 'm1', 1000), { violations: [], leaders: ['c1', 's1'], evictions: 0 })
})
