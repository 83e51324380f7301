/** Plants every bug, and expects the simulation to catch it. */
import t from 'tap'
import { bugs } from './bugs.ts'
import { hunt } from './hunt.ts'

t.setTimeout(7_000_000)

for (const bug of bugs) {
  t.test(
    `the simulation notices that ${bug.name.replaceAll('-', ' ')}`,
    { timeout: 1_800_000 },
    async (t) => {
      const found = await hunt(bug, { shrinks: false })
      t.ok(found.caught, `${found.seeds} seeds in ${found.seconds} s`)
    },
  )
}
