/** The files and lines on which a search is focused. */
import type { Platform } from '../../../../lib/platform/platform.ts'

export interface FocusTarget {
  /** Relative to the project root. */
  readonly path: string
  readonly source: string
  /** The changed lines. Without them, all lines count. */
  readonly lines: readonly number[] | undefined
}

/**
 * Reads the named files, or else all that have changes which are not pushed. The working directory must be
 * the project root. @throws a usage message
 */
export async function readTargets(
  { files, processes }: Pick<Platform, 'files' | 'processes'>,
  named: readonly string[],
): Promise<readonly FocusTarget[]> {
  const git = async (...args: string[]): Promise<string> => {
    if (!files.exists('.git')) return ''
    const allowFailure = args[0] === 'merge-base'
    return (await processes.run({ command: 'git', args, timeoutMs: 60_000, allowFailure })).stdout.trim()
  }
  const isSource = (path: string): boolean => /(?<!\.test)\.ts$/.test(path) && files.exists(path)
  const unknown = named.find((path) => !isSource(path))
  if (unknown !== undefined) throw new Error(`"${unknown}" is not a source file of the project`)
  const base = (await git('merge-base', 'HEAD', 'origin/HEAD')) || 'HEAD'
  const changed = `${await git('diff', '--name-only', base)}\n${await git('ls-files', '--others', '--exclude-standard')}`
  const targets: FocusTarget[] = []
  for (const path of new Set(named.length > 0 ? named : changed.split('\n').filter(isSource))) {
    const lines = changedLines(
      await git('diff', '--no-color', '--no-ext-diff', '--unified=0', base, '--', path),
    )
    targets.push({ path, source: files.readText(path), lines: lines.length > 0 ? lines : undefined })
  }
  if (targets.length === 0) throw new Error('git shows no changed source file; name the files instead')
  return targets
}

/** The added lines of a diff without context, and the two lines around each deletion. */
export function changedLines(diff: string): readonly number[] {
  return [...diff.matchAll(/^@@ \S+ \+(\d+)(?:,(\d+))? @@/gm)].flatMap(([, first, count = '1']) =>
    Array.from({ length: Number(count) || 2 }, (_, offset) => Number(first) + offset),
  )
}
