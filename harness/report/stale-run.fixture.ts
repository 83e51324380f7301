/** A run in which a deposed leader serves one stale read. */
import { checkHistory } from '../checkers/check-history.ts'
import { get, put, ScriptedHistory } from '../checkers/scripted-history.fixture.ts'
import type { Run } from '../checkers/run.ts'

/** The value that the read misses, and a line of the log. */
export const markupValue = '</script></title><img src=x>$&'

export function staleRun(): Run {
  const script = new ScriptedHistory()
  for (let turn = 0; turn < 50; turn += 1)
    script.run(put('r/1', `v${turn}`), { client: `c${turn % 3}` }).run(get('r/1'), { client: 'c4@m1' })
  const history = script
    .run(put('r/1', markupValue))
    .run(get('r/1'), { isStale: true, client: 'c4@m1' })
    .history()
  return {
    title: 'two scripted members',
    command: 'skedia check --seed 7',
    history,
    checkOptions: {},
    strikes: [
      {
        fault: { kind: 'partition', size: 1, target: 'leader', atMs: 700, durationMs: 500 },
        targets: ['m1'],
        startMs: 700,
        endMs: 1200,
        evidence: '9 frames lost',
      },
    ],
    samples: [
      { atMs: 0, member: 'm1', role: 'leader', term: 1 },
      { atMs: 0, member: 'm2', role: 'follower', term: 1 },
      { atMs: 900, member: 'm2', role: 'leader', term: 2, commitIndex: 51, appliedIndex: 50 },
      { atMs: 1100, member: 'm1', role: 'follower', term: 2 },
    ],
    verdict: checkHistory(history),
    log: [markupValue],
  }
}
