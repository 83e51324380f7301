import t from 'tap'
import { newPodState, observe, step } from './pod-state.ts'
import { sandboxOf } from '../testing/pod-fixtures.ts'

t.test('a second termination can only shorten the grace period, and keeps the first reason', async (t) => {
  const failure = { reason: 'Evicted', message: '' }
  const first = step(newPodState(), { kind: 'terminate', graceSeconds: 30, failure }, 0)
  t.equal(step(first, { kind: 'terminate', graceSeconds: 20 }, 10_000), first)
  const finished = step(first, { kind: 'released' }, 0)
  t.same(step(finished, { kind: 'terminate', graceSeconds: 5 }, 10_000).lifecycle, {
    kind: 'finished',
    termination: { graceSeconds: 5, startedAtMs: 10_000, failure },
  })
})

t.test('a sandbox has one operation at a time, and an interrupted removal does not forget it', async (t) => {
  const adopted = newPodState(sandboxOf())
  const removing = step(adopted, { kind: 'remove-sandbox' }, 0)
  t.throws(() => step(removing, { kind: 'create-sandbox' }, 0), { code: 'E_ASSERTION' })
  t.same(observe(step(removing, { kind: 'interrupted' }, 0)), observe(adopted))
})
