import t from 'tap'
import { AutoCompactor } from './auto-compaction.ts'

const minuteMs = 60_000

/** Simulates `minutes` at one revision per second and returns the compactions as `minute:revision`. */
function run(
  compactor: AutoCompactor,
  minutes: number,
  isLeader = (_minute: number) => true,
): readonly string[] {
  const found: string[] = []
  for (let second = 0; second <= minutes * 60; second += 1) {
    const minute = second / 60
    const now = { atMs: second * 1000, revision: second + 1, isLeader: isLeader(minute) }
    const revision = compactor.tick(now)
    if (revision !== undefined) found.push(`${minute}:${revision}`)
  }
  return found
}

void t.test('periodic mode with 5m retention compacts every five minutes', (t) => {
  const compactor = new AutoCompactor({ mode: 'periodic', retentionMs: 5 * minuteMs }, 0)
  t.same(run(compactor, 16), ['10:301', '15:601'])
  t.end()
})

void t.test('periodic mode with 2h retention compacts hourly to the revision from two hours ago', (t) => {
  const compactor = new AutoCompactor({ mode: 'periodic', retentionMs: 120 * minuteMs }, 0)
  t.same(run(compactor, 250), ['180:3601', '240:7201'])
  t.end()
})

void t.test('revision mode compacts all but the newest revisions every five minutes', (t) => {
  const compactor = new AutoCompactor({ mode: 'revision', retention: 100 }, 0)
  t.same(run(compactor, 11), ['5:201', '10:501'])
  t.end()
})

void t.test('only the leader compacts, and a new leader uses the samples it took as a follower', (t) => {
  const compactor = new AutoCompactor({ mode: 'periodic', retentionMs: 5 * minuteMs }, 0)
  t.same(
    run(compactor, 16, (minute) => minute > 12),
    ['15:601'],
  )
  t.end()
})

void t.test('a compaction is proposed again while the store is idle', (t) => {
  const compactor = new AutoCompactor({ mode: 'revision', retention: 100 }, 0)
  const at = (minute: number) => compactor.tick({ atMs: minute * minuteMs, revision: 500, isLeader: true })
  t.same([at(5), at(10)], [400, 400])
  t.end()
})
