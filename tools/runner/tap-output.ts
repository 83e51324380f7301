/** Reads what one tap test file printed. */

/** What a command's output says, beside its exit code. */
export interface Verdict {
  readonly passed: number
  readonly failed: number
  /** Why it does not count as a pass; undefined when it does. */
  readonly failure: string | undefined
}

/** What a test says in place of its checks where the machine lacks something. It is no pass. */
const leftOut = /^ *ok \d+ - (left out: .*)$/gm

/** A file that checks nothing, skips something or ends before its closing count has failed. */
export function readTap(output: string): Verdict {
  const totals = /^# \{ (total: .*) \}$/m.exec(output)?.[1]
  if (totals === undefined) return { passed: 0, failed: 0, failure: 'it ended before its closing count' }
  const count = (name: string): number => Number(new RegExp(`${name}: (\\d+)`).exec(totals)?.[1] ?? 0)
  const isClean = count('pass') > 0 && count('fail') + count('skip') + count('todo') === 0
  return {
    passed: count('pass') - (output.match(leftOut)?.length ?? 0),
    failed: count('fail'),
    failure: isClean ? undefined : totals,
  }
}

/** What is shown of a file that passed: its figures, and what it left out. */
export function notesOf(output: string): readonly string[] {
  return [...output.matchAll(/^ *# note: (.*)$/gm), ...output.matchAll(leftOut)].map(([, text = '']) => text)
}

/** The output without the lines of what passed. */
export function withoutPasses(output: string): string {
  const isNoise = (line: string): boolean => /^\s*(ok \d+\b(?!.*# SKIP)|\d+\.\.\d+$|$)/.test(line)
  const isHeading = (line = ''): boolean => line.startsWith('# Subtest')
  return output
    .split('\n')
    .filter((line) => !isNoise(line))
    .filter((line, index, lines) => !(isHeading(line) && isHeading(lines[index + 1])))
    .join('\n')
}
