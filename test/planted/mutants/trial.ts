/** Searches one mutant as `npm run sim -- --changed` would, had a contributor made that edit. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Processes } from '../../../lib/platform/processes.ts'
import { type SeedResult, runBatch, SearchWorkerError } from '../../../harness/sim/search/batch.ts'
import { buildFocused } from '../../../harness/sim/search/focus/focused-build.ts'
import { simLayers } from '../../../harness/sim/layers/catalog.ts'
import { requireHeld, runWith } from '../hunt.ts'
import { type Mutant, mutatedSource } from './guards.ts'
import { hangSignal, overtimeSignal } from './watchdog.ts'

export interface MutantTrial {
  /** The CPU time of all its workers, including their start. */
  readonly cpuMs: number
  /** By layer, how many seeds have run. */
  readonly seeds: Readonly<Record<string, number>>
  /** Whether any of them has executed the mutated line. */
  readonly isReached?: boolean
  readonly caught?: { readonly by: string; readonly message: string }
}

/**
 * Continues `before` until the first violation, or until it has used `cpuMsMax` in total.
 * @throws if the unmodified code has that violation too
 */
export async function continueTrial(
  processes: Processes,
  mutant: Mutant,
  before: MutantTrial,
  cpuMsMax: number,
): Promise<MutantTrial> {
  const { path, line } = mutant.guard
  const cpuMs = cpuMsMax - before.cpuMs
  const trial = { ...before, seeds: { ...before.seeds } }
  let last: SeedResult | undefined
  // A build of the project removes unknown scripts from dist/.
  mkdirSync('.build', { recursive: true })
  const directory = mkdtempSync(resolve('.build/mutant-'))
  try {
    const source = mutatedSource(readFileSync(path, 'utf8'), mutant)
    const { focus } = await buildFocused([{ path, source, lines: [line] }], directory)
    const next = simLayers.map(({ name }) => ({
      name,
      base: String((before.seeds[name] ?? 0) + 1),
      stride: 1,
    }))
    await runBatch(
      { processes, node: process.execPath, script: writeEntry(directory, cpuMs) },
      { work: { layers: next, cpuMs, focus }, shrinks: false, bails: true },
      (outcome) => {
        trial.seeds[outcome.layer] = (trial.seeds[outcome.layer] ?? 0) + 1
        trial.cpuMs = Math.round(before.cpuMs + outcome.workerCpuMs)
        trial.isReached ||= outcome.probes.some((probe) => focus.changed[probe] === '1')
        last = outcome
      },
    )
  } catch (error) {
    if (!(error instanceof SearchWorkerError)) throw error
    if (error.signal === overtimeSignal) return { ...trial, cpuMs: cpuMsMax }
    const by = error.signal === hangSignal ? 'endless loop' : 'worker crash'
    return { ...trial, caught: { by, message: error.message.slice(0, 500) } }
  } finally {
    rmSync(directory, { recursive: true })
  }
  const violation = last?.run?.verdict.violations[0]
  if (!last?.run || !violation || trial.cpuMs > cpuMsMax) return trial
  for (const control of await runWith(undefined, { items: [{ scenario: last.run.scenario }] }, false))
    requireHeld(control)
  return {
    ...trial,
    caught: { by: `${violation.checker} in ${last.layer}`, message: violation.message.slice(0, 500) },
  }
}

/** Writes a script that starts the watchdog and the worker, and returns its path. */
function writeEntry(directory: string, cpuMsMax: number): string {
  const lines = [
    `import { startWatchdog } from ${JSON.stringify(new URL('watchdog.js', import.meta.url))}`,
    `startWatchdog(${cpuMsMax})`,
    "await import('./worker.js')",
  ]
  writeFileSync(`${directory}/entry.js`, lines.join('\n'))
  return `${directory}/entry.js`
}
