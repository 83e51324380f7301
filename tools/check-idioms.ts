/**
 * Prints one line for each compressed idiom in the files that are named, or else in all source files. Exits
 * with 1 if there is any.
 */
import ts from 'typescript'
import { defined } from '../lib/platform/assert.ts'
import { findIdioms } from './idioms.ts'
import { sourcePaths } from './sources.ts'

const named = process.argv.slice(2)
const paths = named.length > 0 ? named : sourcePaths()
const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile)
const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, '.')
const program = ts.createProgram(paths, { ...options, jsx: ts.JsxEmit.Preserve })
const checker = program.getTypeChecker()

const problems = paths.flatMap((path) => {
  const idioms = findIdioms(defined(program.getSourceFile(path), path), checker)
  return idioms.map(({ line, advice }) => `${path}:${line}: ${advice}`)
})
for (const problem of problems) process.stdout.write(`${problem}\n`)
process.stdout.write(`idioms: ${paths.length} files, ${problems.length} problems\n`)
process.exitCode = problems.length > 0 ? 1 : 0
