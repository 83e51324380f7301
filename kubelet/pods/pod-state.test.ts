import t from 'tap'
import { newPodState, observePodState, stepPodState } from './pod-state.ts'
import { sandboxOf } from '../testing/pod-fixtures.ts'

t.test('a second termination can only shorten the grace period, and keeps the first reason', async (t) => {
  const failure = { reason: 'Evicted', message: '' }
  const first = stepPodState(newPodState(), { kind: 'terminate', graceSeconds: 30, failure }, 0)
  t.equal(stepPodState(first, { kind: 'terminate', graceSeconds: 20 }, 10_000), first)
  const finished = stepPodState(first, { kind: 'released' }, 0)
  t.same(stepPodState(finished, { kind: 'terminate', graceSeconds: 5 }, 10_000).lifecycle, {
    kind: 'finished',
    termination: { graceSeconds: 5, startedAtMs: 10_000, failure },
  })
})

t.test('a sandbox has one operation at a time, and an interrupted removal does not forget it', async (t) => {
  const adopted = newPodState(sandboxOf())
  const removing = stepPodState(adopted, { kind: 'remove-sandbox' }, 0)
  t.throws(() => stepPodState(removing, { kind: 'create-sandbox' }, 0), { code: 'E_ASSERTION' })
  t.same(observePodState(stepPodState(removing, { kind: 'interrupted' }, 0)), observePodState(adopted))
})
