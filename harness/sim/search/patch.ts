/** Builds a temporary copy of the simulation worker with some files replaced. */
import { readFileSync } from 'node:fs'
import { basename, relative } from 'node:path'
import { build, type Plugin } from 'esbuild'

export interface SourcePatch {
  /** The bug as a sentence, in kebab case. */
  readonly name: string
  /** Relative to the project root. */
  readonly file: string
  /** Must occur exactly once. A space matches any whitespace. */
  readonly find: string
  /** Not type-checked. */
  readonly replace: string
  /** The workload of the layer `controllers` that runs the patched code, if most others do not. */
  readonly workload?: string
}

export interface Bug extends SourcePatch {
  /** The layers that should catch the bug. */
  readonly layers: readonly string[]
}

/** @throws when the patch no longer applies */
export function patchedSource({ name, file, find, replace }: SourcePatch): string {
  const pattern = new RegExp(find.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&').replaceAll(' ', '\\s+'))
  const parts = readFileSync(file, 'utf8').split(pattern)
  if (parts.length !== 2)
    throw new Error(
      `cannot plant ${name}: ${file} has "${find}" ${parts.length - 1} times instead of once; update the patch`,
    )
  return parts.join(replace)
}

/**
 * Builds the worker with the bug planted. Without a bug, builds the unchanged worker as a control.
 * @returns the program's path
 */
export async function buildMutant(bug: Bug | undefined, directory: string, entry?: string): Promise<string> {
  const { script, unused } = await buildWorker(
    new Map(bug && [[bug.file, patchedSource(bug)]]),
    directory,
    entry,
  )
  if (bug && unused.length > 0)
    throw new Error(`cannot plant ${bug.name}: the simulation does not load ${bug.file}`)
  return script
}

/**
 * `sources` replaces the text of files, and `unused` lists those of them that nothing imports. The directory
 * must be inside the project, so that packages resolve.
 */
export async function buildWorker(
  sources: ReadonlyMap<string, string>,
  directory: string,
  entry: string = 'harness/sim/worker.ts',
): Promise<{ script: string; unused: readonly string[] }> {
  const replace: Plugin = {
    name: 'replace',
    setup: (builder) =>
      builder.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = sources.get(relative('.', path))
        return contents === undefined ? undefined : { contents, loader: 'ts' }
      }),
  }
  const { metafile } = await build({
    entryPoints: [entry],
    outdir: directory,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    // Each layer is a chunk of its own, so that a worker loads only what it runs.
    splitting: true,
    plugins: [replace],
    metafile: true,
    logLevel: 'silent',
  })
  const unused = [...sources.keys()].filter((path) => !(path in metafile.inputs))
  return { script: `${directory}/${basename(entry, '.ts')}.js`, unused }
}
