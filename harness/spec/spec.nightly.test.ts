import t from 'tap'
import { CoreSpace } from './core-space.ts'
import { type Exploration, explore } from './explore.ts'

const statesMax = 400_000

function searched(name: string, search: () => Exploration): void {
  t.test(name, async (t) => {
    const { counterexample, states, depth, isComplete } = search()
    t.same(
      counterexample,
      undefined,
      `${states} states: ${isComplete ? 'all that can be reached' : `all behaviours of ${depth} steps`}`,
    )
  })
}

for (const scope of [
  { members: 2, timeouts: 2, proposals: 0, crashes: 1, syncsAtOnce: false },
  { members: 2, timeouts: 2, proposals: 1, crashes: 1, syncsAtOnce: true },
  { members: 3, timeouts: 1, proposals: 0, crashes: 1, syncsAtOnce: false },
  { members: 3, timeouts: 1, proposals: 1, crashes: 0, syncsAtOnce: true },
  { members: 3, timeouts: 2, proposals: 0, crashes: 1, syncsAtOnce: true },
])
  searched(`the core with ${JSON.stringify(scope)}`, () => explore(new CoreSpace(scope), statesMax))
