/** Checks one set of histories in a process of its own, so that the time includes compiling the checker. */
import type { Generated } from '../../../harness/checkers/generated-history.fixture.ts'
import { models } from '../../../harness/checkers/models/catalog.ts'
import type { AnyModel } from '../../../harness/checkers/models/model.ts'
import { findingsOfHistory } from '../../../harness/checkers/user-run.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { historySets } from './history-sets.ts'

const [label, variant, root] = process.argv.slice(2)
const set = defined(
  historySets(root).find((each) => each.label === label),
  `the set ${label}`,
)
const whole: AnyModel = models[set.model](set.initial)
const model = variant === 'plain' ? { init: whole.init, step: whole.step } : whole
const cases = set.load()
// In four of Knossos' histories no operation returned. Only the full model accepts those, and not the one
// reduced to `init` and `step`.
const modelFor = (history: readonly Generated[]) =>
  history.some(({ returnMs }) => returnMs !== undefined) ? model : whole

function measure() {
  const before = process.cpuUsage()
  const results = cases.map(({ history }) => findingsOfHistory(history, { model: modelFor(history) }).result)
  const { user, system } = process.cpuUsage(before)
  return { results, cpuMs: (user + system) / 1000, peakMiB: process.resourceUsage().maxRSS / 1024 }
}

const first = measure()
// A property test checks many histories in one process. The fifth pass measures the speed after that warm-up.
const warm = Array.from({ length: set.isSearchable ? 4 : 0 }, measure).at(-1)
console.log(JSON.stringify({ ...first, warmMs: warm?.cpuMs }))
