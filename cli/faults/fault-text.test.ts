import t from 'tap'
import { failoverMsOf, timelineText } from './fault-text.ts'

const acted = {
  action: 'kill',
  name: 'a1',
  kind: 'apiserver',
  atMs: 0,
  pid: 7,
  role: null,
  term: null,
} as const
const after = { members: [], processes: [], leader: null }

void t.test("an apiserver's failover ends with the last of its work, in order of time", async (t) => {
  const outcome = { acted, failoverMs: 185, apiFailoverMs: 1833, delayed: 1, resumedMs: { bind: 400 } }
  t.same(timelineText(outcome, 'a1 killed', after, after).split('\n'), [
    '  00.000  a1 killed',
    '  00.400  pod scheduling resumed',
    '  01.833  API writes resumed',
    ' ✓ failover 1833 ms · 1 write delayed · 0 lost · 0 duplicated',
    '',
  ])
})

void t.test('work that does not resume is no failover', async (t) => {
  const outcome = { acted, resumedMs: { write: 10, scale: null, bind: 20 } }
  t.equal(failoverMsOf(outcome), null)
  t.match(
    timelineText(outcome, 'a1 killed', after, after),
    '✗ no failover: Deployment scaling did not resume',
  )
})
