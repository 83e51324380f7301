/** Finds a test's dependencies in the compiled JavaScript, so type-only imports are ignored. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The stages of `tools/build.mjs`. */
export type BuildStage = 'modules' | 'bundle' | 'package'

interface Module {
  readonly imports: readonly string[]
  readonly stage: BuildStage
}

const modules = new Map<string, Module>()

/** Matches a quoted path that is relative, such as `./a.js`, or that begins with the build's directory. */
const modulePathPattern = /"(?:(\.\.?\/[\w./-]+)|dist\/([\w./-]+))\.js"/g

/** The given source files, and every file that they import or spawn, transitively. */
export function dependenciesOf(paths: readonly string[]): ReadonlySet<string> {
  const found = new Set(paths)
  // A loop over a Set also visits the entries that are added during the loop.
  for (const path of found) {
    for (const imported of moduleAt(path).imports) found.add(imported)
  }
  return found
}

/**
 * Whether the test depends on a changed file. A changed data file counts as a change to the sources in the
 * directories above it.
 */
export function isAffected(test: string, changed: readonly string[]): boolean {
  const used = dependenciesOf([test])
  const isUnderDependencyDir = (dataPath: string): boolean =>
    [...used].some((path) => dataPath.startsWith(`${dirname(path)}/`))
  return changed.some((path) => used.has(path) || (!/\.(ts|md)$/.test(path) && isUnderDependencyDir(path)))
}

/** How far the build must go before these files can run. */
export function stageFor(paths: readonly string[]): BuildStage {
  const stages = new Set([...dependenciesOf(paths)].map((path) => moduleAt(path).stage))
  return stages.has('package') ? 'package' : stages.has('bundle') ? 'bundle' : 'modules'
}

function moduleAt(path: string): Module {
  const module = modules.get(path) ?? readModule(path)
  modules.set(path, module)
  return module
}

function readModule(path: string): Module {
  const built = `dist/${path.replace(/\.ts$/, '.js')}`
  const code = built.endsWith('.js') && existsSync(built) ? readFileSync(built, 'utf8') : ''
  const imports = [...code.matchAll(modulePathPattern)].map(
    ([, relative, fromRoot]) => `${relative === undefined ? fromRoot : join(dirname(path), relative)}.ts`,
  )
  const runsNpmPack = /"pack"|npm pack/.test(code)
  if (runsNpmPack) return { imports, stage: 'package' }
  // The CLI's entry point and the examples load the bundle.
  const needsBundle = /bin\/skedia\.js|dist\/bundle\/[\w$]|examples\//.test(code)
  return { imports, stage: needsBundle ? 'bundle' : 'modules' }
}
