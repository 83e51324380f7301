/** Plants one bug and runs seeds 1, 2, 3 … until one fails or the time runs out. */
import { mkdtempSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { type Outcome, runBatch } from '../sim/batch.ts'
import { type Bug, buildMutant } from './patch.ts'

export interface Hunt {
  readonly seeds: number
  /** CPU time of the seeds, excluding the build and shrinking. */
  readonly seconds: number
  /** Undefined when the bug survived. */
  readonly caught: Outcome['run']
}

/** `seconds` is CPU time, so the number of seeds hardly depends on machine load. */
export async function hunt(
  bug: Bug,
  { seconds, shrinks }: { readonly seconds: number; readonly shrinks: boolean },
): Promise<Hunt> {
  const { processes } = createNodePlatform({ component: 'planted', logLevel: 'error' })
  const directory = mkdtempSync(resolve('dist/mutant-'))
  const outcomes: Outcome[] = []
  try {
    const worker = { processes, node: process.execPath, script: await buildMutant(bug, directory) }
    await runBatch(
      worker,
      {
        work: { layers: bug.layers.map((name) => ({ name, base: '1', stride: 1 })), cpuMs: seconds * 1000 },
        shrinks,
        bails: true,
      },
      (outcome) => outcomes.push(outcome),
    )
  } finally {
    rmSync(directory, { recursive: true })
  }
  return {
    seeds: outcomes.length,
    seconds: Math.ceil(outcomes.reduce((sum, { cpuMs }) => sum + cpuMs, 0) / 1000),
    caught: outcomes.find(({ result }) => result === 'violated')?.run,
  }
}
