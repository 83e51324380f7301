/**
 * Builds `dist` in three stages, each of which includes those before it and redoes only what is out of date.
 * No stage checks types; `npm run typecheck` does.
 *
 *     modules   one JavaScript file for each source file, for tests and tools
 *     bundle    what the `skedia` command and the package's exports run
 *     package   the type declarations and the playground
 *
 * The stage `playground` builds only the playground, which `skedia playground` needs in a clone.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { transform } from 'esbuild'
import { versionOf } from '../bin/outdated-build.js'
import { bundle } from './bundle.mjs'
import { writeDeclarations } from './declarations.mjs'
import { writeDescriptions } from './descriptions.mjs'
import { writePlayground } from './playground.mjs'
import { reportPageModule, reportPagePath } from './report-page.mjs'

/** A change to one of these can change any output. */
const settings = /^(tsconfig\.json|package(-lock)?\.json|tools\/[^/]*\.mjs)$/
const testOnly = /\.(test|fixture|conformance)\.ts$|\/testdata\/|\.md$|^tools\//
/** A relative path in an import or export, as esbuild prints it. */
const importPath = /((?:^(?:import|export|\}).*? from |^import |\bimport\()"\.[^"]*)\.ts"/gm
/** Node cannot import a Perl program or a page as text, so each becomes a module. */
const textImport = /^(import \w+ from "[^"]*\.(?:pl|html))".*;$/gm

/** @throws the errors that esbuild or TypeScript report */
export async function build(root, stage) {
  const config = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'))
  const paths = ['tsconfig.json', 'package.json', 'package-lock.json', ...config.include.flatMap((name) => [...walk(root, name)])]
  const shipped = paths.filter((path) => settings.test(path) || !testOnly.test(path))
  if (stage === 'playground' || stage === 'package') await update(root, 'playground', shipped, () => writePlayground(root))
  if (stage === 'playground') return
  await update(root, 'modules', paths, async (changed) => {
    const outdated = changed.some((path) => settings.test(path)) ? new Set([...changed, ...paths]) : changed
    await Promise.all([...outdated].map((path) => compile(root, path, config)))
    if (outdated !== changed) writeDescriptions(root)
    if ([...outdated].some((path) => path.startsWith('lib/trace/'))) writeFileSync(join(root, 'dist', `${reportPagePath}.js`), await reportPageModule(root))
  })
  if (stage !== 'modules') await update(root, 'bundle', shipped, () => bundle(root))
  if (stage === 'package') await update(root, 'package', shipped, () => writeDeclarations(root))
}

/** Skips hidden files. Editors and file managers write them, and a needless build would replace the bundle of a running cluster. */
function* walk(root, directory) {
  for (const entry of readdirSync(join(root, directory), { withFileTypes: true })) {
    if (entry.name.startsWith('.')) continue
    const path = `${directory}/${entry.name}`
    if (entry.isDirectory()) yield* walk(root, path)
    else if (entry.isFile()) yield path
  }
}

/** Calls `run` with the paths that were added, changed or removed since it last succeeded, if there are any. */
async function update(root, stage, paths, run) {
  const record = join(root, 'dist', `.${stage}.json`)
  const before = existsSync(record) ? JSON.parse(readFileSync(record, 'utf8')) : {}
  const now = Object.fromEntries(paths.map((path) => [path, versionOf(join(root, path))]))
  const changed = Object.keys({ ...before, ...now }).filter((path) => before[path] !== now[path])
  if (changed.length === 0) return
  await run(changed)
  writeFileSync(`${record}.${process.pid}`, JSON.stringify(now))
  renameSync(`${record}.${process.pid}`, record)
}

/** Strips the types from a source file, copies a data file, or removes the output of a deleted file. */
async function compile(root, path, { compilerOptions }) {
  if (!path.includes('/') || /\.(tsx|md|[cm]?js)$/.test(path)) return
  const source = join(root, path)
  const target = join(root, 'dist', path.replace(/\.ts$|(?<=\.pl)$/, '.js'))
  if (!existsSync(source)) {
    for (const output of [target, `${target}.map`]) rmSync(output, { force: true })
    return
  }
  mkdirSync(dirname(target), { recursive: true })
  if (path.endsWith('.pl')) return writeFileSync(target, `export default ${JSON.stringify(readFileSync(source, 'utf8'))}\n`)
  if (!path.endsWith('.ts')) return cpSync(source, target)
  const { code, map } = await transform(readFileSync(source, 'utf8'), {
    loader: 'ts',
    target: 'node26',
    tsconfigRaw: { compilerOptions },
    sourcefile: relative(dirname(target), source),
    sourcemap: true,
    sourcesContent: false,
  })
  writeFileSync(target, `${code.replace(importPath, '$1.js"').replace(textImport, '$1.js";')}//# sourceMappingURL=${basename(target)}.map\n`)
  writeFileSync(`${target}.map`, map)
}
