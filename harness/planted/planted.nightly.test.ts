/** Each night tests a different seventh of the bugs that docs/evidence.md lists as caught. */
import t from 'tap'
import { bugs } from './bugs.ts'
import { readResults } from './evidence.ts'
import { hunt } from './hunt.ts'
import { patchedSource } from './mutant.ts'

t.setTimeout(1_200_000)

t.test('every patch still applies', (t) => {
  for (const bug of bugs) t.doesNotThrow(() => patchedSource(bug), bug.name)
  t.end()
})

const results = readResults()
const caught = bugs.filter(({ name }) => results[name]?.detector !== undefined)
for (const bug of caught.filter((_, index) => index % 7 === new Date().getUTCDay())) {
  t.test(`the simulation notices that ${bug.name.replaceAll('-', ' ')}`, { timeout: 900_000 }, async (t) => {
    // Any code change alters what each seed does, so allow several times the last detection time.
    const found = await hunt(bug, { seconds: 300, shrinks: false })
    t.ok(found.caught, `${found.seeds} seeds in ${found.seconds} s`)
  })
}
