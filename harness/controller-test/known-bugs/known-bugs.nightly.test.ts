/** Measures the detection rate in docs/guides/test-controller.md: the whole search, with default settings. */
import t from 'tap'
import { testController } from '../index.ts'
import { findingText, problemTitle } from '../report-text.ts'
import { knownBugs } from './catalog.fixture.ts'
import { searchOptionsOf } from './known-bug.fixture.ts'

const timeout = 7_200_000
t.setTimeout(timeout)

for (const bug of knownBugs) {
  const isFound = bug.fault !== 'missed'
  t.test(`${bug.report} is ${isFound ? 'found' : 'missed'}, and its twin passes`, { timeout }, async (t) => {
    const { findings } = await testController({ ...searchOptionsOf(bug, true), timeMs: 300_000 })
    const titles = findings.flatMap(({ problems }) => problems.map(problemTitle))
    t.equal(titles.includes(bug.problem), isFound, bug.problem, { titles })
    const twin = await testController(searchOptionsOf(bug, false))
    t.same([...twin.findings.map(findingText), ...twin.doubts], [])
  })
}
