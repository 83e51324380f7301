/** Builds the worker with probes in the target files, and reports the probes that no run has hit. */
import { buildWorker } from '../patch.ts'
import type { Focus } from '../batch.ts'
import { countersIn } from '../counters.ts'
import { instrument, type CoverageProbe } from './instrument.ts'
import { probesMax } from './probes.ts'
import type { FocusTarget } from './targets.ts'

export interface ProbedTarget extends FocusTarget {
  readonly probes: readonly CoverageProbe[]
  /** The number of the file's first probe. */
  readonly first: number
}

export interface FocusedBuild {
  readonly script: string
  readonly focus: Focus
  readonly targets: readonly ProbedTarget[]
  /** The files that no layer imports. */
  readonly unused: readonly string[]
}

const runtimePath = 'harness/sim/search/focus/probes.ts'

/** @throws if the files have too many probes, or do not compile */
export async function buildFocused(given: readonly FocusTarget[], directory: string): Promise<FocusedBuild> {
  const sources = new Map<string, string>()
  const targets: ProbedTarget[] = []
  let changed = ''
  for (const target of given.filter(({ path }) => path !== runtimePath)) {
    const { code, probes } = instrument(target.source, changed.length)
    const root = '../'.repeat(target.path.split('/').length - 1)
    sources.set(
      target.path,
      `import { hit as $hit, branch as $branch, probed as $probed } from './${root}${runtimePath}';$probed.isLoaded = true;${code}`,
    )
    targets.push({ ...target, probes, first: changed.length })
    const own = changedProbes(probes, target.lines)
    changed += probes.map((probe) => (own.has(probe) ? '1' : '0')).join('')
  }
  if (changed.length > probesMax) throw new Error('too much code has changed; name fewer files, or none')
  const counters = given.flatMap(({ path, source }) => countersIn(source, path)).map(({ name }) => name)
  return { ...(await buildWorker(sources, directory)), focus: { changed, counters }, targets }
}

/**
 * The probes that begin on a changed line, and for each changed line the innermost probe that encloses it.
 */
function changedProbes(
  probes: readonly CoverageProbe[],
  lines: FocusTarget['lines'],
): ReadonlySet<CoverageProbe> {
  const probesOn = (changed: number): readonly CoverageProbe[] => {
    const around = probes.filter(({ line, lastLine }) => line <= changed && changed <= lastLine)
    const innermost = around.findLast(({ kind }) => kind === 'executed')
    return around.filter((probe) => probe.line === changed || probe === innermost)
  }
  return new Set(lines?.flatMap(probesOn) ?? probes)
}

/** `isTested` is false if no changed code was executed, so that the search says nothing about it. */
export function focusCoverageOf(
  { targets, unused }: Pick<FocusedBuild, 'targets' | 'unused'>,
  hits: ReadonlySet<number>,
): { text: string; isTested: boolean } {
  let text = ''
  let isTested = false
  for (const target of targets) {
    const { path, lines, probes, first } = target
    const changed = [...changedProbes(probes, lines)].filter(({ kind }) => kind === 'executed')
    const count = changed.filter((probe) => hits.has(first + probes.indexOf(probe))).length
    if (unused.includes(path)) {
      text += `${path}: never executed, because no layer imports it\n`
    } else if (changed.length === 0) {
      text += `${path}: not measured, because no function has changed\n`
    } else {
      text += `${path}: executed ${count} of ${changed.length}${lines ? ' changed' : ''} statements and branches\n`
      for (const miss of describeMisses(target, hits)) text += `  ${miss}\n`
    }
    // A changed constant or table counts as tested if the functions beside it have run.
    isTested ||= changed.length > 0 ? count > 0 : probes.some((_, index) => hits.has(first + index))
  }
  return {
    text: isTested ? text : `${text}? inconclusive: no run is known to have executed this code\n`,
    isTested,
  }
}

/** One line for each piece of changed code that no run has executed, or whose condition went only one way. */
function describeMisses(
  { path, lines, probes, first }: ProbedTarget,
  hits: ReadonlySet<number>,
): readonly string[] {
  const missed = new Set(probes.filter((_, index) => !hits.has(first + index)))
  const ranges: CoverageProbe[] = []
  for (const probe of missed) {
    const { kind, line, lastLine, parent } = probe
    // If the focus is a whole file, omit conditions that went only one way. There are so many that they would
    // hide the code that did not run.
    const isWanted = lines?.some((changed) => line <= changed && changed <= lastLine) ?? kind === 'executed'
    if (!isWanted || (parent && missed.has(parent))) continue
    const last = ranges.at(-1)
    if (
      last?.kind === 'executed' &&
      kind === 'executed' &&
      last.parent === parent &&
      last.lastLine + 1 === line
    )
      ranges[ranges.length - 1] = { ...last, lastLine }
    else ranges.push(probe)
  }
  return ranges.map(
    ({ kind, line, lastLine, text }) =>
      `never ${kind}: ${path}:${line}${lastLine > line ? `-${lastLine}` : ''}  ${text}`,
  )
}
