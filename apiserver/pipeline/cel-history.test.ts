import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { CelHistory, CelOverloaded } from './cel-history.ts'
import { toApiError } from './error-response.ts'
import { parseRequestInfo } from './request-info.ts'

void t.test('of concurrent expensive requests, only the first finishes on the main thread', async (t) => {
  const world = new SimWorld(1n)
  const history = new CelHistory(
    world.startProcess({ name: 'a1', machine: world.machine('a1') }).platform.clock,
  )
  const info = parseRequestInfo('POST', '/api/v1/nodes')
  const first = history.listener(info)
  const second = history.listener(info)
  first(100_000)
  t.doesNotThrow(() => first(100_000))
  t.doesNotThrow(() => second(100))
  t.throws(() => second(100_000), CelOverloaded)
  t.equal(toApiError(new CelOverloaded('nodes')).error.code, 429)
  t.ok(history.isExpensive(info))
  t.notOk(history.isExpensive(parseRequestInfo('PUT', '/api/v1/nodes/a/status')))
})
