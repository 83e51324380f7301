import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { type SeedResult, runBatch } from '../../harness/sim/search/batch.ts'
import { readCorpus } from './corpus.ts'

t.setTimeout(600_000)

const { files, processes } = createNodePlatform({ component: 'corpus', logLevel: 'error' })
const worker = { processes, node: process.execPath, script: 'dist/harness/sim/worker.js' }

t.test(
  'each regression scenario runs past the time of its original violation',
  { timeout: 600_000 },
  async (t) => {
    const corpus = await readCorpus(files)
    const outcomes: SeedResult[] = []
    const items = corpus.map(({ scenario, atMs }) => ({ scenario, untilMs: atMs + 500 }))
    await runBatch(worker, { work: { items }, shrinks: false }, (outcome) => outcomes.push(outcome))
    t.ok(corpus.length > 0)
    t.equal(outcomes.length, corpus.length)
    for (const [index, { name }] of corpus.entries())
      t.same(outcomes[index]?.run?.verdict.violations ?? [], [], name)
  },
)
