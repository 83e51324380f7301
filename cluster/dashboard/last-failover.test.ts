import t from 'tap'
import type { TracedFailover } from '../../lib/trace/failovers.ts'
import { lastFailover } from './last-failover.ts'
import type { DashboardFrame } from './protocol.ts'
import { testFrameAt } from './testing/fixtures.ts'

function recorded(subject: string, startMs: number, endMs: number): TracedFailover {
  const phases = [
    { name: 'detection', startMs, endMs: endMs - 20 },
    { name: 'election', startMs: endMs - 20, endMs },
  ]
  return { subject, from: 'x1', to: 'x2', term: 2, startMs, endMs, firstStepMs: startMs, phases }
}

const headlineOf = (elections: Partial<DashboardFrame['elections']>) =>
  lastFailover({ ...testFrameAt(0), elections: { version: '', ...elections } })
const last = recorded('store', 1000, 1339)
const lastTakeover = recorded('kube-scheduler', 1001, 2500)
const lastMeasured = {
  ...{ process: 'command', atMs: 999, fault: 'power-off n3' },
  ...({ type: 'measurement', failoverMs: 3158, delayed: 43, lost: 0 } as const),
}

void t.test("the headline has the command's figure until the next failover", async (t) => {
  t.match(headlineOf({ last, lastTakeover, lastMeasured }), {
    figure: '3158 ms',
    cost: '43 writes delayed · 0 lost',
  })
  t.equal(headlineOf({ last: recorded('store', 9000, 9200), lastTakeover, lastMeasured })?.figure, '200 ms')
})

void t.test('without a command, the loss of a machine lasts until its last election', async (t) => {
  t.match(headlineOf({ last, lastTakeover }), { figure: '1.5 s', cost: 'the store took 339 ms' })
  t.equal(headlineOf({ last, lastTakeover: recorded('kube-scheduler', 9000, 9400) })?.figure, '400 ms')
  t.equal(headlineOf({}), undefined)
})
