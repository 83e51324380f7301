import t from 'tap'
import { isSameStatus } from './status.ts'

t.test('a status is the same as its stored form, which omits zeros and empty lists', async (t) => {
  t.ok(isSameStatus({ replicas: 1, ready: 0, uncounted: { failed: [] } }, { replicas: 1, uncounted: {} }))
  t.ok(isSameStatus({ ready: 0 }, undefined))
  t.notOk(isSameStatus({ ready: 0 }, { ready: 1 }))
  t.notOk(isSameStatus({ uncounted: { failed: [] } }, { uncounted: { failed: ['uid'] } }))
})
