/** Builds a temporary copy of the simulation worker with one patch applied. The sources are not modified. */
import { readFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { build, type Plugin } from 'esbuild'

export interface Patch {
  /** The bug as a sentence, in kebab case. */
  readonly name: string
  /** Relative to the project root. */
  readonly file: string
  /** Must occur exactly once. A space matches any whitespace. */
  readonly find: string
  /** Not type-checked. */
  readonly replace: string
}

export interface Bug extends Patch {
  /** The layers that should catch it. */
  readonly layers: readonly string[]
}

/** @throws when the patch no longer applies */
export function patchedSource({ name, file, find, replace }: Patch): string {
  const pattern = new RegExp(find.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&').replaceAll(' ', '\\s+'))
  const parts = readFileSync(file, 'utf8').split(pattern)
  if (parts.length !== 2)
    throw new Error(
      `cannot plant ${name}: ${file} has "${find}" ${parts.length - 1} times instead of once; update the patch`,
    )
  return parts.join(replace)
}

function plant(bug: Bug): Plugin {
  const [target, contents] = [resolve(bug.file), patchedSource(bug)]
  return {
    name: 'plant',
    setup: (builder) =>
      builder.onLoad({ filter: new RegExp(`${bug.file}$`) }, ({ path }) =>
        path === target ? { contents, loader: 'ts' } : undefined,
      ),
  }
}

/**
 * Without a bug, this builds the control. The directory must be inside the project, so that packages resolve.
 * @returns the program's path
 */
export async function buildMutant(
  bug: Bug | undefined,
  directory: string,
  entry: string = 'harness/sim/worker.ts',
): Promise<string> {
  const { metafile } = await build({
    entryPoints: [entry],
    outdir: directory,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    // Each layer is a chunk of its own, so that a worker loads only what it runs.
    splitting: true,
    plugins: bug ? [plant(bug)] : [],
    metafile: true,
    logLevel: 'silent',
  })
  if (bug && !(bug.file in metafile.inputs))
    throw new Error(`cannot plant ${bug.name}: the simulation does not load ${bug.file}`)
  return `${directory}/${basename(entry, '.ts')}.js`
}
