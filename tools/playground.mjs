/**
 * Builds the playground: one page with its styles, its script, and the script of its workers.
 *
 * The workers run the simulation, which calls a few functions of Node. `lib/platform/browser/` has those for
 * a browser. The components also import code for real machines, such as LevelDB and runc, which is never
 * called there.
 */
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, join } from 'node:path'
import { build } from 'esbuild'
import { licences, packagesIn } from './bundle.mjs'

export const playgroundPath = 'dist/playground/playground.html'

const sources = 'harness/playground'
const nativePackages = ['level', 'classic-level', 'ws']

/** @throws the errors that esbuild reports */
export async function writePlayground(root) {
  const bundleOf = (entryPoint, options) =>
    build({
      absWorkingDir: root,
      entryPoints: [`${sources}/${entryPoint}`],
      write: false,
      bundle: true,
      minify: true,
      metafile: true,
      target: 'es2022',
      legalComments: 'none',
      logLevel: 'warning',
      ...options,
    })
  const [styles, script, worker] = await Promise.all([
    bundleOf('browser/page.css'),
    bundleOf('browser/page.tsx'),
    bundleOf('worker.ts', {
      inject: ['./lib/platform/browser/buffer.ts'],
      loader: { '.pl': 'empty' },
      // The names of classes and functions appear in messages, which are part of the trace hash.
      keepNames: true,
      logOverride: { 'empty-import-meta': 'silent' },
      plugins: [browserPlatformPlugin(root)],
    }),
  ])
  const packages = packagesIn({ ...script.metafile.inputs, ...worker.metafile.inputs })
  const parts = {
    styles: styles.outputFiles[0].text,
    script: inlineScript(script),
    worker: inlineScript(worker),
    'script hash': `sha256-${createHash('sha256').update(inlineScript(script)).digest('base64')}`,
    licences: [readFileSync(join(root, 'NOTICE'), 'utf8'), readFileSync(join(root, 'LICENSE'), 'utf8'), licences(root, packages)].join('\n').replaceAll('<', '‹'),
  }
  const template = readFileSync(join(root, sources, 'browser/page.html'), 'utf8')
  const path = join(root, playgroundPath)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.${process.pid}`, template.replace(/\/\* ([a-z ]+) \*\//g, (_, name) => parts[name]))
  renameSync(`${path}.${process.pid}`, path)
}

/** esbuild escapes `</script`. The start of an HTML comment could also keep the element from ending. */
function inlineScript({ outputFiles }) {
  return outputFiles[0].text.replaceAll('<!--', '\\x3C!--')
}

function browserPlatformPlugin(root) {
  const browser = join(root, 'lib/platform/browser')
  return {
    name: 'browser platform',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^[^.]/ }, ({ path }) => {
        if (isBuiltin(path) || nativePackages.includes(path)) return { path: 'node', namespace: 'node' }
        return undefined
      })
      onResolve({ filter: /^\..*\.ts$/ }, ({ path, resolveDir }) => {
        const source = join(resolveDir, path)
        if (source === join(root, 'lib/platform/sim/turns.ts')) return { path: join(browser, 'turns.ts') }
        // No source file has an effect when it is imported, so esbuild may leave out the unused ones.
        return { path: source, sideEffects: source.endsWith('worker.ts') }
      })
      // The proxy is the prototype, because an import copies only the own properties of a CommonJS module.
      onLoad({ filter: /.*/, namespace: 'node' }, () => ({
        resolveDir: browser,
        contents: `
          const present = require('./node-modules.ts')
          const absent = (name) => function () { throw new Error(String(name) + ' is not available in a browser') }
          module.exports = Object.create(new Proxy({}, { get: (_, name) => present[name] ?? (name === '__esModule' ? undefined : absent(name)) }))
        `,
      }))
    },
  }
}
