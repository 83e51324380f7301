/** Writes the type declarations of the package's entry points and their imports to `dist/types`. */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { entryPoints } from './bundle.mjs'

const relativeImport = /(?<=(?:from |import\(|import )['"])\.[^'"]*(?=\.[jt]s['"])/g

export function writeDeclarations(root) {
  const compiler = join(root, 'node_modules', 'typescript7', 'bin', 'tsc')
  const all = join(root, 'dist', 'declarations')
  const shipped = join(root, 'dist', 'types')
  const project = join(root, 'dist', 'declarations.json')
  const compilerOptions = { outDir: all, declaration: true, emitDeclarationOnly: true, noCheck: true, incremental: false, tsBuildInfoFile: null }
  const files = entryPoints.map((path) => join(root, path))
  writeFileSync(project, JSON.stringify({ extends: '../tsconfig.json', compilerOptions, files, include: [] }))
  execFileSync(process.execPath, [compiler, '-p', project], { stdio: 'inherit' })
  rmSync(shipped, { recursive: true, force: true })
  // With `module: node16`, TypeScript lets a CommonJS file import only declarations that are CommonJS too.
  // An ES module can import those as well. Only the entry points exist twice, because the types of fast-check do.
  const commonJs = join(shipped, 'commonjs')
  const needed = new Set(entryPoints)
  for (const source of needed) {
    const declaration = source.replace(/\.ts$/, '.d.ts')
    cpSync(join(all, declaration), join(commonJs, declaration))
    const text = readFileSync(join(all, declaration), 'utf8')
    for (const [path] of text.matchAll(relativeImport)) needed.add(join(dirname(source), `${path}.ts`))
    if (entryPoints.includes(source)) {
      mkdirSync(join(shipped, dirname(source)), { recursive: true })
      writeFileSync(join(shipped, declaration), text.replace(relativeImport, (path) => relative(join(shipped, dirname(source)), join(commonJs, dirname(source), path))))
    } else if (/['"]fast-check['"]/.test(text)) throw new Error(`${source} exposes a type of fast-check, which only an entry point may do`)
  }
  writeFileSync(join(commonJs, 'package.json'), '{ "type": "commonjs" }\n')
  for (const path of [all, project]) rmSync(path, { recursive: true })
}
