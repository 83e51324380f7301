/** What a test depends on, according to the built modules. They no longer contain the imports of types. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The stages of `tools/build.mjs`. */
export type BuildStage = 'modules' | 'bundle' | 'package'

interface Module {
  readonly imports: readonly string[]
  readonly stage: BuildStage
}

const modules = new Map<string, Module>()

/** The given source files, and those that they import or start, directly or not. */
export function dependenciesOf(paths: readonly string[]): ReadonlySet<string> {
  const found = new Set(paths)
  for (const path of found) for (const imported of moduleAt(path).imports) found.add(imported)
  return found
}

/**
 * Whether the test depends on a changed file. A changed data file counts as a change to the sources in the
 * directories above it.
 */
export function isAffected(test: string, changed: readonly string[]): boolean {
  const used = dependenciesOf([test])
  const isBeside = (data: string): boolean => [...used].some((path) => data.startsWith(`${dirname(path)}/`))
  return changed.some((path) => used.has(path) || (!/\.(ts|md)$/.test(path) && isBeside(path)))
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
  const imports = [...code.matchAll(/"(?:(\.\.?\/[\w./-]+)|dist\/([\w./-]+))\.js"/g)].map(
    ([, relative, fromRoot]) => `${relative === undefined ? fromRoot : join(dirname(path), relative)}.ts`,
  )
  if (/"pack"|npm pack/.test(code)) return { imports, stage: 'package' }
  return {
    imports,
    stage: /bin\/skedia\.js|dist\/bundle\/[\w$]|examples\//.test(code) ? 'bundle' : 'modules',
  }
}
