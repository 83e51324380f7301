/**
 * Bundles the package into `dist/bundle`. `skedia up` starts many processes, and bundling cuts the CPU time
 * of each start by a third. Function names and module path comments are kept for stack traces.
 * Profiles use the source maps.
 * The licences of bundled packages are written to LICENSES.txt.
 */
import { decode, encode } from '@jridgewell/sourcemap-codec'
import { build } from 'esbuild'
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { reportPagePlugin } from './report-page.mjs'

/** Not bundled, because they load native code. They are the `dependencies` in package.json. */
const external = ['level', 'classic-level', 'msgpackr', 'ws']

/** The `exports` in package.json. */
export const entryPoints = ['cli/exports/index.ts', 'cli/exports/testing.ts']

/** Entries and chunks share one directory, so that `new URL('./x.js', import.meta.url)` resolves. */
const entries = [...entryPoints, 'cli/main.ts', 'apiserver/startup/side-worker.ts', 'cluster/network/load-balancer/balancer-worker.ts', 'lib/platform/node/password-worker.ts', 'harness/controller-test/sandbox/sandbox-agent.ts']

/** Bundled CommonJS packages load Node's built-in modules with `require`. */
const banner = "import { createRequire as createRequireOfBundle } from 'node:module'\nconst require = createRequireOfBundle(import.meta.url)"

/** An indented doc comment. A test checks that it matches inside no string of the sources. */
export const memberComment = /\n +\/\*\*[^]*?\*\//g

/** esbuild keeps the doc comments of members, which add 80 kB to the package. Their line breaks stay, for the source maps. */
const sourcePlugin = {
  name: 'sources',
  setup({ onLoad }) {
    const lineBreaksOf = (comment) => comment.replace(/.+/g, '')
    onLoad({ filter: /\.ts$/ }, ({ path }) => ({ contents: readFileSync(path, 'utf8').replace(memberComment, lineBreaksOf), loader: 'ts' }))
  },
}

/** Renames the directory first, because a process that exits during the removal would write its code cache into it. */
function removeBundle(outdir) {
  const old = `${outdir}.old`
  rmSync(old, { recursive: true, force: true })
  if (existsSync(outdir)) renameSync(outdir, old)
  rmSync(old, { recursive: true, force: true })
}

/** @throws the errors that esbuild reports */
export async function bundle(root) {
  const outdir = join(root, 'dist', 'bundle')
  removeBundle(outdir)
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: entries,
    outdir,
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    bundle: true,
    splitting: true,
    sourcemap: 'external',
    sourcesContent: false,
    metafile: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    external,
    plugins: [sourcePlugin, reportPagePlugin(root)],
    banner: { js: banner },
    legalComments: 'none',
    logLevel: 'warning',
  })
  writeExports(outdir, metafile)
  for (const name of readdirSync(outdir)) if (name.endsWith('.map')) keepOnlyLines(join(outdir, name))
  const page = await bundlePage(root, join(outdir, 'dashboard'))
  writeFileSync(join(outdir, 'LICENSES.txt'), licences(root, packagesIn({ ...metafile.inputs, ...page.metafile.inputs })))
}

/** Profiles need no columns, which would make the package half as large again. */
function keepOnlyLines(path) {
  const map = JSON.parse(readFileSync(path, 'utf8'))
  const lines = decode(map.mappings).map((segments) =>
    segments
      .filter((segment, at) => segment.length > 1 && segment[2] !== segments[at - 1]?.[2])
      .map(([column, source, line], at) => [at === 0 ? 0 : column, source, line, 0]),
  )
  writeFileSync(path, JSON.stringify({ ...map, names: [], mappings: encode(lines) }))
}

/** The package's exports load their entries through V8's code cache. */
function writeExports(outdir, metafile) {
  for (const [path, { entryPoint, exports }] of Object.entries(metafile.outputs)) {
    if (!entryPoints.includes(entryPoint)) continue
    const name = basename(path)
    const lines = [
      "import { dirname } from 'node:path'",
      "import { fileURLToPath } from 'node:url'",
      "import { loadBundle } from '../../bin/code-cache.js'",
      "import { outdatedBuildWarning } from '../../bin/outdated-build.js'",
      // Under jsdom, vitest would take `new URL(…, import.meta.url)` for the address of an asset.
      'const directory = dirname(fileURLToPath(import.meta.url))',
      'const warning = outdatedBuildWarning(dirname(dirname(directory)))',
      "if (warning) process.emitWarning(warning, 'SkediaWarning')",
      `export const { ${exports.join(', ')} } = loadBundle(directory, 'library', '${name}')`,
    ]
    writeFileSync(join(outdir, `cached-${name}`), `${lines.join('\n')}\n`)
  }
}

/** The dashboard's three files, for browsers. */
function bundlePage(root, outdir) {
  return build({
    absWorkingDir: root,
    entryPoints: ['html', 'css', 'tsx'].map((type) => `cluster/dashboard/browser/page.${type}`),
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

/** The sorted directories of all bundled packages. */
export function packagesIn(inputs) {
  const found = new Set()
  for (const path of Object.keys(inputs)) {
    const match = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(path)
    if (match) found.add(match[1])
  }
  return [...found].sort()
}

export function licences(root, packages) {
  const texts = packages.map((directory) => {
    const { name, version, license } = JSON.parse(readFileSync(join(root, directory, 'package.json'), 'utf8'))
    const file = readdirSync(join(root, directory)).find((entry) => /^(licen[cs]e|copying)/i.test(entry))
    const text = file && existsSync(join(root, directory, file)) ? readFileSync(join(root, directory, file), 'utf8').trim() : ''
    return `${name} ${version} (${license})\n\n${text}\n`
  })
  return `The bundle contains parts of these packages.\n\n${texts.join(`\n${'-'.repeat(80)}\n\n`)}`
}
