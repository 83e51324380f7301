import t from 'tap'
import { summarize } from './cpu-profile.ts'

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
