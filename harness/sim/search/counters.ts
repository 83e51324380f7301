/**
 * Finds the coverage counters (`lib/platform/instrumentation/coverage.ts`) in the source, including those
 * that never run.
 */
import type { Files } from '../../../lib/platform/files.ts'

export interface CoverageCounter {
  readonly name: string
  /** Relative to the project root. */
  readonly path: string
}

/** @throws if a counter's name is not a string literal */
export function declaredCounters(files: Files, root: string): readonly CoverageCounter[] {
  return [...sourcePaths(files, root, '')].flatMap((path) =>
    countersIn(files.readText(`${root}/${path}`), path),
  )
}

export function countersIn(source: string, path: string): readonly CoverageCounter[] {
  if (!/^import .*\bsometimes\b/m.test(source)) return []
  return [...source.matchAll(/\bsometimes\(\s*(?:(['"])(.*?)\1)?/g)].map(([, , name]) => {
    if (name === undefined)
      throw new Error(`${path}: the name of a coverage counter must be a string literal`)
    return { name, path }
  })
}

function* sourcePaths(files: Files, root: string, prefix: string): Generator<string> {
  for (const name of files.list(`${root}/${prefix}`)) {
    const path = prefix + name
    if (name.endsWith('.ts')) {
      if (!name.endsWith('.test.ts')) yield path
    } else if (
      !/\.|^(node_modules|dist|runs|examples)$/.test(name) &&
      files.stat(`${root}/${path}`)?.type === 'directory'
    ) {
      yield* sourcePaths(files, root, `${path}/`)
    }
  }
}
