import t from 'tap'
import { summarize } from './cpu-profile.ts'
import { flamePage } from './flame-page.ts'

const frame = (functionName: string, url = '') => ({ functionName, url, lineNumber: 6 })

void t.test(
  'a profile is summed by function, with idle time and garbage collection reported separately',
  async (t) => {
    const summary = summarize(
      {
        nodes: [
          { id: 1, callFrame: frame('(idle)') },
          { id: 2, callFrame: frame('apply', 'file:///clone/dist/store/apply.js') },
          { id: 3, callFrame: frame('(garbage collector)') },
          // The same function, called from elsewhere.
          { id: 4, callFrame: frame('apply', 'file:///clone/dist/store/apply.js') },
        ],
        samples: [1, 2, 3, 4],
        timeDeltas: [5000, 1000, 1000, 2000],
      },
      1,
    )
    t.same(summary, {
      busyMs: 4,
      idleMs: 5,
      gcShare: 0.25,
      top: [{ name: 'apply store/apply.js:7', share: 0.75 }],
    })
  },
)

void t.test('a flame graph gives each call its share of its caller, and leaves idle time out', async (t) => {
  const nodes = [
    { id: 1, callFrame: frame('(root)'), children: [2, 3] },
    { id: 2, callFrame: frame('(idle)') },
    { id: 3, callFrame: frame('apply'), children: [4] },
    { id: 4, callFrame: frame('<init>') },
  ]
  const profile = { nodes, samples: [2, 3, 4], timeDeltas: [9000, 3000, 1000] }
  const page = flamePage('', [{ title: 'leader m1', profile, hottest: '' }])
  const calls = [...page.matchAll(/--share:([\d.]+)%.*?>([^<>]+)<\/p>/g)].map(
    ([, share, name]) => `${name} ${share}`,
  )
  t.same(calls, ['(root) 100.00', 'apply 100.00', '&#60;init&#62; 25.00'])
})
