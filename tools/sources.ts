/** Lists source files, relative to the project root. */
import { readdirSync } from 'node:fs'

/** The top-level directories that contain TypeScript. */
export function moduleNames(): readonly string[] {
  return [...new Set(sourcePaths().map((path) => path.slice(0, path.indexOf('/'))))]
}

/** Every TypeScript file, sorted. */
export function sourcePaths(): readonly string[] {
  return [...walk('')].filter((path) => /\/.*\.tsx?$/.test(path)).sort()
}

function* walk(prefix: string): Generator<string> {
  for (const entry of readdirSync(`./${prefix}`, { withFileTypes: true })) {
    const path = `${prefix}${entry.name}`
    if (/^(\.|node_modules$)/.test(entry.name) || /^(dist|runs|examples)$/.test(path)) continue
    if (entry.isDirectory()) yield* walk(`${path}/`)
    else yield path
  }
}
