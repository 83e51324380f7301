/** The result list: `# key: value` lines that describe the run, then one tab-separated line per test. */
import type { Files } from '../../lib/platform/files.ts'

/** `passed-alone` failed at first, and passed when it was run again with nothing else on its cluster. */
export const verdicts = ['passed', 'passed-alone', 'skipped', 'failed'] as const

export type ConformanceVerdict = (typeof verdicts)[number]

export interface Result {
  readonly test: string
  readonly verdict: ConformanceVerdict
  readonly seconds: number
}

export interface ResultList {
  /** Ends in `-dirty` if the working tree had changes. */
  readonly commit: string
  /** The version of `e2e.test`. */
  readonly suite: string
  readonly images: 'stand-ins' | 'upstream'
  /** The number of selected tests. An interrupted run has fewer results. */
  readonly selected: number
  readonly results: readonly Result[]
}

/** The lists that the documentation quotes, one for each release. Relative to the repository. */
const publishedDirectory = 'test/conformance/results'

/** Oldest release first. */
export function readPublished(
  files: Pick<Files, 'list' | 'readText'>,
): readonly (ResultList & { readonly path: string })[] {
  const names = files.list(publishedDirectory).filter((name) => name.endsWith('.tsv'))
  const paths = names.map((name) => `${publishedDirectory}/${name}`)
  return paths.sort().map((path) => ({ path, ...parseResults(files.readText(path)) }))
}

export function formatResults({ commit, suite, images, selected, results }: ResultList): string {
  const head = Object.entries({ commit, suite, images, selected }).map(([key, value]) => `# ${key}: ${value}`)
  const rows = [...results]
    .sort((a, b) => (a.test < b.test ? -1 : 1))
    .map(({ verdict, seconds, test }) => `${verdict}\t${seconds}\t${test.replace(/[\t\n]/g, ' ')}`)
  return `${[...head, ...rows].join('\n')}\n`
}

/** @throws Error if the text is not a result list */
export function parseResults(text: string): ResultList {
  const field = (key: string): string => {
    const value = new RegExp(`^# ${key}: (.+)$`, 'm').exec(text)?.[1]
    if (value === undefined) throw new Error(`the result list has no "# ${key}:" line`)
    return value
  }
  const rows = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'))
  return {
    commit: field('commit'),
    suite: field('suite'),
    images: field('images') === 'upstream' ? 'upstream' : 'stand-ins',
    selected: Number(field('selected')),
    results: rows.map(parseRow),
  }
}

function parseRow(line: string): Result {
  const [, word, seconds, test] = /^(\S+)\t(\d+)\t(.+)$/.exec(line) ?? []
  const verdict = verdicts.find((known) => known === word)
  if (verdict === undefined || test === undefined) throw new Error(`invalid line in the result list: ${line}`)
  return { test, verdict, seconds: Number(seconds) }
}

/** Such as `417 passed, 2 failed`. */
export function describeResults(results: readonly Result[]): string {
  return verdicts
    .map((verdict) => [results.filter((result) => result.verdict === verdict).length, verdict] as const)
    .filter(([count, verdict]) => count > 0 || verdict === 'passed')
    .map((entry) => entry.join(' '))
    .join(', ')
}
