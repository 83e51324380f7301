import t from 'tap'
import { createApiClient } from '../../client/index.ts'
import { sleep } from '../../platform/clock.ts'
import { simIdentity, SimWorld } from '../../platform/sim/index.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { createContext } from './context.ts'

t.test('a periodic task that is interrupted by the end of a term logs no error', async (t) => {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'c1', machine: world.machine('c1') })
  const tls = simIdentity('ca', 'c1')
  const client = createApiClient(platform, { servers: ['https://a1:6443'], tls, userAgent: 'test' })
  const tasks = new TaskGroup((error) => t.fail(error.message))
  const running = createContext(platform, { identity: 'c1', client, rootCa: 'ca' }, tasks)
  let runs = 0
  running.contextOf('ttl-controller').every('slow', 1000, (signal) => {
    runs += 1
    return sleep(platform.clock, 60_000, signal)
  })
  await Promise.all([running.start(), world.run(100)])
  await tasks.close()
  t.equal(runs, 1)
  t.notMatch(world.logLines.join('\n'), 'reconcile failed')
})
