/** Writes the type declarations of the package's entry points and their imports to `dist/types`. */
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { entryPoints } from './bundle.mjs'

export function writeDeclarations(root) {
  const compiler = join(root, 'node_modules', 'typescript7', 'bin', 'tsc')
  const [all, shipped, project] = ['declarations', 'types', 'declarations.json'].map((name) => join(root, 'dist', name))
  const compilerOptions = { outDir: all, declaration: true, emitDeclarationOnly: true, noCheck: true, incremental: false, tsBuildInfoFile: null }
  const files = entryPoints.map((path) => join(root, path))
  writeFileSync(project, JSON.stringify({ extends: '../tsconfig.json', compilerOptions, files, include: [] }))
  execFileSync(process.execPath, [compiler, '-p', project], { stdio: 'inherit' })
  rmSync(shipped, { recursive: true, force: true })
  // With `module: node16`, TypeScript lets a CommonJS file import only declarations that are CommonJS too.
  const commonJs = join(shipped, 'commonjs')
  const needed = new Set(entryPoints)
  for (const source of needed) {
    const declaration = source.replace(/\.ts$/, '.d.ts')
    for (const directory of [shipped, commonJs]) cpSync(join(all, declaration), join(directory, declaration))
    const imports = readFileSync(join(all, declaration), 'utf8').matchAll(/(?:from |import\(|import )['"](\.[^'"]*)\.[jt]s['"]/g)
    for (const [, path] of imports) needed.add(join(dirname(source), `${path}.ts`))
  }
  writeFileSync(join(commonJs, 'package.json'), '{ "type": "commonjs" }\n')
  for (const path of [all, project]) rmSync(path, { recursive: true })
}
