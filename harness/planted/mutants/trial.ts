/** Runs the simulation on one mutant, in the layers that reach its guard. */
import { readFileSync } from 'node:fs'
import type { Processes } from '../../../platform/processes.ts'
import { type Batch, type Outcome, runBatch, WorkerError } from '../../sim/batch.ts'
import { type LayerEntry, layers } from '../../sim/layers/catalog.ts'
import { requireHeld } from '../hunt.ts'
import { writeEntry } from './build.ts'
import { hangExitCode, hangSignal, overtimeSignal, type Switch } from './guard-switch.ts'
import type { Guard, Mutant } from './guards.ts'

export interface Build {
  readonly processes: Processes
  readonly directory: string
  readonly guards: readonly Guard[]
}

/** By guard id, the bits that `Switch.surveyPath` describes. Guards that never ran are absent. */
export type LayerSurvey = Readonly<Record<string, number>>

export interface Trial {
  /** The CPU time of all its workers, including their start. */
  readonly cpuMs: number
  /** By layer, how many seeds have run. Empty if no layer reaches the guard. */
  readonly seeds: Readonly<Record<string, number>>
  readonly caught?: { readonly by: string; readonly message: string }
}

/** A seed of these costs as much as dozens of others, so they are the last resort, in this order. */
const slowLayers = ['components', 'operations', 'commands', 'life', 'plane', 'progress']

/** Runs the unmodified code, and records which guards it reaches. @throws if it has a violation */
export async function surveyLayer(build: Build, { name, testSeeds }: LayerEntry): Promise<LayerSurvey> {
  const surveyPath = `${build.directory}/survey-${name}`
  const work = {
    items: Array.from({ length: testSeeds }, (_, at) => ({ layer: name, seed: String(at + 1) })),
  }
  await run(build, `survey-${name}`, { surveyPath }, work, requireHeld)
  const seen = readFileSync(surveyPath)
  return Object.fromEntries(
    build.guards.flatMap(({ id }, number) => (seen[number] ? [[id, seen[number]]] : [])),
  )
}

/**
 * The layers in which the mutant takes another branch, or else those that evaluate its guard, or else those
 * that run its file: the survey is too short to reach every rare path.
 */
export function layersFor(
  { guard, values }: Mutant,
  surveys: Readonly<Record<string, LayerSurvey>>,
): readonly string[] {
  const differing = Number(values[0]) + 2 * Number(!values[1])
  const criteria: readonly ((survey: LayerSurvey) => boolean)[] = [
    (survey) => ((survey[guard.id] ?? 0) & differing) !== 0,
    (survey) => (survey[guard.id] ?? 0) !== 0,
    (survey) => Object.entries(survey).some(([id, bits]) => bits !== 0 && id.startsWith(`${guard.path}:`)),
  ]
  const names =
    criteria
      .map((holds) => layers.map(({ name }) => name).filter((name) => holds(surveys[name] ?? {})))
      .find((found) => found.length > 0) ?? []
  const fastest = Math.min(...names.map((name) => slowLayers.indexOf(name)))
  return names.filter((name) => slowLayers.indexOf(name) === fastest)
}

/** Continues `before` until the first violation, or until it has used `cpuMsMax` in total. */
export async function continueTrial(
  build: Build,
  mutant: Mutant,
  before: Trial,
  cpuMsMax: number,
): Promise<Trial> {
  const number = build.guards.indexOf(mutant.guard)
  const name = `${number}-${mutant.values.join('-')}`
  const next = Object.entries(before.seeds).map(([layer, count]) => ({
    name: layer,
    base: String(count + 1),
    stride: 1,
  }))
  const seeds = { ...before.seeds }
  let last: Outcome | undefined
  const spentMs = (): number => Math.round(before.cpuMs + (last?.workerCpuMs ?? 0))
  try {
    await run(
      build,
      name,
      { mutant: { number, values: mutant.values, cpuMsMax: cpuMsMax - before.cpuMs } },
      { layers: next, cpuMs: cpuMsMax - before.cpuMs },
      (outcome) => {
        seeds[outcome.layer] = Math.max(seeds[outcome.layer] ?? 0, Number(outcome.seed))
        last = outcome
      },
    )
  } catch (error) {
    if (!(error instanceof WorkerError)) throw error
    if (error.signal === overtimeSignal) return { cpuMs: cpuMsMax, seeds }
    const by =
      error.exitCode === hangExitCode || error.signal === hangSignal ? 'endless loop' : 'worker crash'
    return { cpuMs: spentMs(), seeds, caught: { by, message: error.message.slice(0, 500) } }
  }
  const violation = last?.run?.verdict.violations[0]
  if (!last?.run || !violation || spentMs() > cpuMsMax) return { cpuMs: spentMs(), seeds }
  await run(build, `${name}-control`, {}, { items: [{ scenario: last.run.scenario }] }, requireHeld)
  const by = `${violation.checker} in ${last.layer} seed ${last.seed}`
  return { cpuMs: spentMs(), seeds, caught: { by, message: violation.message.slice(0, 500) } }
}

async function run(
  { processes, directory, guards }: Build,
  name: string,
  options: Omit<Switch, 'guardCount'>,
  work: Batch['work'],
  onOutcome: (outcome: Outcome) => void,
): Promise<void> {
  const script = writeEntry(directory, name, { ...options, guardCount: guards.length })
  const outcomes: Outcome[] = []
  try {
    await runBatch(
      { processes, node: process.execPath, script },
      { work, shrinks: false, bails: true },
      (outcome) => outcomes.push(outcome),
    )
  } finally {
    outcomes.forEach(onOutcome)
  }
}
