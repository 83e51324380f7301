/** Plants one bug and runs consecutive seeds until one fails or the time runs out. */
import { mkdtempSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { writeRun } from '../../harness/report/run-directory.ts'
import { type SearchBatch, type SeedResult, runBatch } from '../../harness/sim/search/batch.ts'
import { type Bug, buildMutant } from '../../harness/sim/search/patch.ts'

export interface Hunt {
  readonly seeds: number
  /** CPU time of the seeds, excluding the build and shrinking. */
  readonly seconds: number
  /** Undefined when the bug survived. */
  readonly caught: SeedResult['run']
}

/** A seed of `life` takes so long that a slow machine would run too few to draw its rarer events. */
const defaultBudget = { cpuMs: 300_000, itemsMin: 40 }

/**
 * `seconds` replaces the default budget. It is CPU time, so the number of seeds hardly depends on the load.
 * @throws if the failing seed also fails in the same build without the bug
 */
export async function hunt(
  bug: Bug,
  {
    seconds,
    shrinks,
    base = 1,
  }: { readonly seconds?: number | undefined; readonly shrinks: boolean; readonly base?: number },
): Promise<Hunt> {
  const layers = bug.layers.map((name) => ({ name, base: String(base), stride: 1 }))
  const budget = seconds === undefined ? defaultBudget : { cpuMs: seconds * 1000 }
  const outcomes = await runWith(bug, { layers, workload: bug.workload, ...budget }, shrinks)
  const failed = outcomes.find(({ result }) => result === 'violated')
  if (failed?.run) {
    const items = [{ scenario: failed.run.scenario }]
    for (const control of await runWith(undefined, { items }, false)) requireHeld(control)
  }
  return {
    seeds: outcomes.length,
    seconds: Math.ceil(outcomes.reduce((sum, { cpuMs }) => sum + cpuMs, 0) / 1000),
    caught: failed?.run,
  }
}

/** @throws if this outcome of unmodified code is a violation */
export function requireHeld({ result, layer, seed, run }: SeedResult): void {
  if (result !== 'violated') return
  const { files } = createNodePlatform({ component: 'planted', logLevel: 'error' })
  // A targeted or shrunk scenario is not the one of its seed.
  const command = run
    ? `npm run sim -- --scenario ${quoted(writeRun(files, resolve('runs'), `sim-${layer}-${seed}`, run))}/run.json`
    : `npm run sim -- --layer ${layer} --seeds 1 --base ${seed}`
  throw new Error(`the unmodified code fails: ${command}\n${run?.verdict.violations[0]?.message ?? ''}`)
}

export async function runWith(
  bug: Bug | undefined,
  work: SearchBatch['work'],
  shrinks: boolean,
): Promise<SeedResult[]> {
  const { processes } = createNodePlatform({ component: 'planted', logLevel: 'error' })
  const directory = mkdtempSync(resolve('dist/mutant-'))
  const outcomes: SeedResult[] = []
  try {
    const worker = { processes, node: process.execPath, script: await buildMutant(bug, directory) }
    await runBatch(worker, { work, shrinks, records: true, bails: true }, (outcome) => outcomes.push(outcome))
  } finally {
    rmSync(directory, { recursive: true })
  }
  return outcomes
}
