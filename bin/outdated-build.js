/**
 * Tells the user of a clone that the bundle is older than its sources. It does not rebuild, because a running cluster
 * still loads chunks from the bundle.
 */
import { createRequire } from 'node:module'

// `vi.mock('node:fs')` would replace an import in a linked package.
const { existsSync, readFileSync, statSync } = createRequire(import.meta.url)('node:fs')

/** Returns the warning, or undefined if the bundle is current or `root` is an installed package. */
export function outdatedBuildWarning(root) {
  const record = `${root}/dist/.bundle.json`
  if (!existsSync(record) || !existsSync(`${root}/tools`)) return undefined
  // A new file is not in the record, but the file that imports it is.
  const built = JSON.parse(readFileSync(record, 'utf8'))
  const changed = Object.keys(built).find((path) => built[path] !== versionOf(`${root}/${path}`))
  if (changed === undefined) return undefined
  return `this is an outdated build of Skedia, without your change to ${changed}; run "npm run build" in ${root}`
}

/** What the build records of each source file. */
export function versionOf(path) {
  const stats = statSync(path, { throwIfNoEntry: false })
  return stats && `${Math.round(stats.mtimeMs)} ${stats.size}`
}
