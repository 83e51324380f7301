/** Checks one set of histories in a process of its own, so that the time includes compiling the checker. */
import { models } from '../../../harness/checkers/models/catalog.ts'
import type { AnyModel } from '../../../harness/checkers/models/model.ts'
import { findingsOfHistory } from '../../../harness/checkers/user-run.ts'
import { defined } from '../../../platform/assert.ts'
import { historySets } from './history-sets.ts'

const [label, variant, root] = process.argv.slice(2)
const set = defined(
  historySets(root).find((each) => each.label === label),
  `the set ${label}`,
)
const whole: AnyModel = models[set.model](set.initial)
const model = variant === 'plain' ? { init: whole.init, step: whole.step } : whole
const cases = set.load()
const before = process.cpuUsage()
const results = cases.map(({ history }) => findingsOfHistory(history, { model }).result)
const { user, system } = process.cpuUsage(before)
console.log(
  JSON.stringify({ results, cpuMs: (user + system) / 1000, peakMiB: process.resourceUsage().maxRSS / 1024 }),
)
