/** Lists source files, relative to the project root. */
import { readdirSync } from 'node:fs'

/** The modules of ARCHITECTURE.md, as directories. */
export function moduleNames(): readonly string[] {
  return [...new Set(sourcePaths().map(moduleOf))]
}

/**
 * `raft` for `raft/log.ts`. Some directories hold further modules, such as `lib/api` and `cluster/library`.
 */
export function moduleOf(path: string): string {
  const nested = /^((lib|addons)\/[^/]+|controllers\/cloud|cluster\/(dashboard|library)|cli\/exports)(?=\/)/
  return nested.exec(path)?.[0] ?? path.slice(0, path.indexOf('/'))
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
