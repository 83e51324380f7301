import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { Expectations, expectationsTimeoutMs, uncertainGraceMs } from './expectations.ts'

function fresh() {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'p', machine: world.machine('p') }).platform
  return { world, expectations: new Expectations(clock) }
}

t.test('a key is satisfied only when every creation and deletion was seen', (t) => {
  const { expectations } = fresh()
  t.ok(expectations.isSatisfied('a'))
  expectations.expectCreations('a', 2)
  expectations.expectDeletions('a', ['x'])
  expectations.creationObserved('a')
  expectations.deletionObserved('a', 'y')
  t.notOk(expectations.isSatisfied('a'))
  expectations.creationFailed('a')
  t.notOk(expectations.isSatisfied('a'))
  expectations.deletionObserved('a', 'x')
  t.ok(expectations.isSatisfied('a'))
  t.end()
})

t.test('unexpected pods do not count toward later expectations', (t) => {
  const { expectations } = fresh()
  expectations.creationObserved('a')
  expectations.expectCreations('a', 1)
  t.notOk(expectations.isSatisfied('a'))
  t.end()
})

t.test('a create with a lost response counts as failed only after the grace period', async (t) => {
  const { world, expectations } = fresh()
  expectations.expectCreations('a', 1)
  expectations.creationUncertain('a')
  t.notOk(expectations.isSatisfied('a'))
  t.equal(expectations.retryAfterMs('a'), uncertainGraceMs)
  await world.run(uncertainGraceMs)
  t.ok(expectations.isSatisfied('a'))
})

t.test('a create with a lost response is satisfied when its pod appears', async (t) => {
  const { world, expectations } = fresh()
  expectations.expectCreations('a', 1)
  expectations.creationUncertain('a')
  expectations.creationObserved('a')
  t.ok(expectations.isSatisfied('a'))
  expectations.expectCreations('a', 1)
  await world.run(uncertainGraceMs)
  t.notOk(expectations.isSatisfied('a'))
})

t.test('unfulfilled expectations eventually expire', async (t) => {
  const { world, expectations } = fresh()
  expectations.expectDeletions('a', ['x'])
  await world.run(expectationsTimeoutMs - 1)
  t.notOk(expectations.isSatisfied('a'))
  await world.run(1)
  t.ok(expectations.isSatisfied('a'))
})
