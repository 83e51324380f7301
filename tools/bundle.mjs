/**
 * Bundles the command into `dist/bundle`: thirteen processes start with each `skedia up`, and one that reads a few
 * files instead of hundreds needs two thirds of the processor time. Names and comments with each module's path
 * stay, so that a stack trace can be read. `level`, `msgpackr` and `ws` stay packages (native code); of all
 * others the licences lie beside the bundle, in LICENSES.txt.
 */
import { build } from 'esbuild'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { objectSpreadPlugin } from './object-spread.mjs'

/** The packages that an installation needs besides the bundle; `dependencies` in package.json. */
const external = ['level', 'classic-level', 'msgpackr', 'ws']

/** What `exports` in package.json names. */
export const entryPoints = ['library/index.ts', 'harness/testing.ts']

/** Every entry lies flat beside its chunks, where `new URL('./x.js', import.meta.url)` finds the others. */
const entries = [...entryPoints, 'cli/main.ts', 'cli/components/side-worker.ts', 'platform/node/password-worker.ts']

/** Packages of CommonJS ask for Node's own modules by `require`. */
const banner = "import { createRequire as createRequireOfBundle } from 'node:module'\nconst require = createRequireOfBundle(import.meta.url)"

/** Bundles from the sources below `root`. @returns nothing; throws what esbuild found. */
export async function bundle(root) {
  const outdir = join(root, 'dist', 'bundle')
  rmSync(outdir, { recursive: true, force: true })
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: entries,
    outdir,
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    bundle: true,
    splitting: true,
    metafile: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    external,
    plugins: [objectSpreadPlugin],
    banner: { js: banner },
    legalComments: 'none',
    logLevel: 'warning',
  })
  const page = await bundlePage(root, join(outdir, 'dashboard'))
  writeFileSync(join(outdir, 'LICENSES.txt'), licences(root, packagesIn({ ...metafile.inputs, ...page.metafile.inputs })))
}

/** The dashboard's three files, for browsers. */
function bundlePage(root, outdir) {
  return build({
    absWorkingDir: root,
    entryPoints: ['html', 'css', 'tsx'].map((type) => `dashboard/browser/page.${type}`),
    loader: { '.html': 'copy' },
    outdir,
    bundle: true,
    minify: true,
    metafile: true,
    format: 'esm',
    legalComments: 'none',
    logLevel: 'warning',
  })
}

/** Folders of the packages whose files are in the bundle, sorted. */
function packagesIn(inputs) {
  const found = new Set()
  for (const path of Object.keys(inputs)) {
    const match = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(path)
    if (match) found.add(match[1])
  }
  return [...found].sort()
}

function licences(root, packages) {
  const texts = packages.map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
    const file = readdirSync(join(root, folder)).find((entry) => /^(licen[cs]e|copying)/i.test(entry))
    const text = file && existsSync(join(root, folder, file)) ? readFileSync(join(root, folder, file), 'utf8').trim() : ''
    return `${name} ${version} (${license})\n\n${text}\n`
  })
  return `The bundle holds parts of these packages.\n\n${texts.join(`\n${'-'.repeat(80)}\n\n`)}`
}
