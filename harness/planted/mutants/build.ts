/**
 * One build of the simulation worker that contains all mutants (mutant schemata: Untch et al., ISSTA 1993).
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { relative } from 'node:path'
import { build } from 'esbuild'
import { criticalFiles } from './critical-files.ts'
import type { Switch } from './guard-switch.ts'
import { type Guard, guardsOf, instrument } from './guards.ts'

/** The guards of all safety-critical files. A guard's index in the list is its number in the build. */
export function readGuards(): readonly Guard[] {
  const paths = criticalFiles.flatMap((path) =>
    path.endsWith('/')
      ? readdirSync(path)
          .sort()
          .map((name) => path + name)
          .filter((name) => /\/[^.]*\.ts$/.test(name))
      : path,
  )
  return paths.flatMap((path) => guardsOf(path, readFileSync(path, 'utf8')))
}

/** The directory must be inside the project, so that packages resolve. */
export async function buildAllMutants(guards: readonly Guard[], directory: string): Promise<void> {
  const contentsOf = (path: string): string | undefined => {
    const own = guards.filter((guard) => guard.path === path)
    return own.length === 0
      ? undefined
      : instrument(readFileSync(path, 'utf8'), own, (guard) => guards.indexOf(guard))
  }
  await build({
    entryPoints: ['harness/sim/worker.ts', 'harness/planted/mutants/guard-switch.ts'],
    entryNames: '[name]',
    outdir: directory,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    logLevel: 'silent',
    plugins: [
      {
        name: 'instrument',
        setup: (builder) =>
          builder.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const contents = contentsOf(relative('.', path))
            return contents === undefined ? undefined : { contents, loader: 'ts' }
          }),
      },
    ],
  })
}

/** Writes a script that starts the worker with this switch, and returns its path. */
export function writeEntry(directory: string, name: string, options: Switch): string {
  const path = `${directory}/entry-${name}.js`
  const lines = [
    "import { installSwitch } from './guard-switch.js'",
    `installSwitch(${JSON.stringify(options)})`,
    "await import('./worker.js')",
  ]
  writeFileSync(path, lines.join('\n'))
  return path
}
