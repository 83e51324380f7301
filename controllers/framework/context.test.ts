import t from 'tap'
import { createApiClient, NextTerm } from '../../lib/client/index.ts'
import { AssertionFailed } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { simIdentity, SimWorld } from '../../lib/platform/sim/index.ts'
import { createContext } from './context.ts'
import { soleTerm } from '../../lib/client/leadership/term.ts'

function setUp(overrides = {}) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'c1', machine: world.machine('c1') })
  const tls = simIdentity('ca', 'c1')
  const client = createApiClient(platform, { servers: ['https://a1:6443'], tls, userAgent: 'test' })
  const term = new NextTerm(platform, client)
  const { tasks } = term
  void term.lead({ ...soleTerm(tasks.signal), ...overrides })
  const fatalErrors: Error[] = []
  const fatal = (error: Error) => {
    fatalErrors.push(error)
  }
  const running = createContext({ ...platform, fatal }, { identity: 'c1', client, rootCa: 'ca' }, term)
  return { world, platform, tasks, running, fatalErrors }
}

t.test('a failed assertion in a reconcile is fatal, and another error is retried', async (t) => {
  const { world, tasks, running, fatalErrors } = setUp()
  const errors = [new TypeError('an odd object'), new AssertionFailed('an invariant')]
  const reconcile = async () => {
    if (errors.length > 0) throw errors.shift()
  }
  running
    .setupOf({ name: 'ttl-controller' })
    .reconcileKeys({ name: 'failing', sources: [], reconcile })
    .add('key')
  await Promise.all([running.start(), world.run(1000)])
  await tasks.close()
  t.same(
    fatalErrors.map(({ name }) => name),
    ['AssertionFailed'],
  )
})

t.test('only a controller that calls outside waits while the term is not exclusive', async (t) => {
  const { world, tasks, running } = setUp({ exclusively: () => whenClosed })
  const whenClosed = new Promise((_, reject) => tasks.signal.addEventListener('abort', reject))
  const ran: string[] = []
  for (const callsOutside of [false, true]) {
    const setup = running.setupOf({ name: 'ttl-controller', callsOutside })
    const work = async () => {
      ran.push(`${callsOutside}`)
    }
    setup.every('periodic', 1000, work)
    setup.reconcileKeys({ name: `keys ${callsOutside}`, sources: [], reconcile: work }).add('key')
  }
  await Promise.all([running.start(), world.run(100)])
  await tasks.close()
  t.same(ran, ['false', 'false'])
})

t.test('a periodic task that is interrupted by the end of a term logs no error', async (t) => {
  const { world, platform, tasks, running } = setUp()
  let runs = 0
  running.setupOf({ name: 'ttl-controller' }).every('slow', 1000, ({ signal }) => {
    runs += 1
    return sleep(platform.clock, 60_000, signal)
  })
  await Promise.all([running.start(), world.run(100)])
  await tasks.close()
  t.equal(runs, 1)
  t.notMatch(world.logLines.join('\n'), 'reconcile failed')
})

t.test('a key that keeps changing is paced, and does not delay other keys', async (t) => {
  const { world, platform, tasks, running } = setUp()
  const timesMs: Record<string, number[]> = { busy: [], quiet: [] }
  const queue = running.setupOf({ name: 'ttl-controller' }).reconcileKeys({
    name: 'loop',
    sources: [],
    workers: 1,
    reconcile: async (_, key) => {
      timesMs[key]?.push(world.nowMs)
      await sleep(platform.clock, 1)
      if (key === 'busy') queue.add(key)
    },
  })
  queue.add('busy')
  queue.addAfter('quiet', 510)
  await Promise.all([running.start(), world.run(10_000)])
  await Promise.all([tasks.close(), world.run(10)])
  const { busy = [], quiet = [] } = timesMs
  t.ok(busy.length > 400 && busy.length < 520, `${busy.length} reconciles in ten seconds`)
  t.ok(
    busy.every((atMs, index) => atMs - (busy[index - 1] ?? 0) < 53),
    'no long pause',
  )
  t.same(quiet.map(Math.round), [510])
})

t.test('a delayed key is reconciled soon after the clock has stepped', async (t) => {
  const { world, tasks, running } = setUp()
  let runs = 0
  const queue = running.setupOf({ name: 'ttl-controller' }).reconcileKeys({
    name: 'daily',
    sources: [],
    reconcile: async () => {
      runs += 1
      return { requeueAfterMs: 86_400_000 }
    },
  })
  queue.add('key')
  await Promise.all([running.start(), world.run(60_000)])
  t.equal(runs, 1)
  world.machine('c1').clock.wallOffsetMs = 86_400_000
  await world.run(60_000)
  t.equal(runs, 2)
  await tasks.close()
})
