/**
 * Finds the guards of a source file and derives two mutants from each. Every `if` statement is a guard.
 * *Negating* it inverts its condition. *Removing* it skips a branch that ends in `return`, `throw`,
 * `continue` or `break`, and makes any other branch unconditional.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import ts from 'typescript'
import { criticalFiles } from './critical-files.ts'

export interface GuardClause {
  /** The file and the condition, so that it survives edits elsewhere. */
  readonly id: string
  readonly path: string
  readonly line: number
  /** The offsets of the condition. */
  readonly start: number
  readonly end: number
  readonly isExit: boolean
}

export interface Mutant {
  readonly id: string
  readonly guard: GuardClause
  /** Applied to the condition. It negates it, makes it false, or makes it true. */
  readonly operator: '!' | 'void' | '!void'
}

const samplesPerCircle = 10

/** The guards of all safety-critical files. */
export function readGuards(): readonly GuardClause[] {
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

export function guardsOf(path: string, source: string): readonly GuardClause[] {
  const file = ts.createSourceFile(path, source, ts.ScriptTarget.Latest)
  const guards: GuardClause[] = []
  const counts = new Map<string, number>()
  const visit = (node: ts.Node): void => {
    if (ts.isIfStatement(node)) {
      const start = node.expression.getStart(file)
      const end = node.expression.end
      const text = source.slice(start, end).replaceAll(/\s+/g, ' ')
      const count = (counts.get(text) ?? 0) + 1
      counts.set(text, count)
      const line = file.getLineAndCharacterOfPosition(start).line + 1
      const id = `${path}: if (${text})${count > 1 ? ` #${count}` : ''}`
      guards.push({ id, path, line, start, end, isExit: isExit(node.thenStatement) })
    }
    node.forEachChild(visit)
  }
  visit(file)
  return guards
}

export function mutantsOf(guard: GuardClause): readonly Mutant[] {
  return [
    { id: `negate ${guard.id}`, guard, operator: '!' },
    { id: `remove ${guard.id}`, guard, operator: guard.isExit ? 'void' : '!void' },
  ]
}

/**
 * Orders the mutants on a circle by a hash of their ids, and starts each sample at its own point. Samples are
 * therefore random and stable under edits. Every ten samples share a circle, and are disjoint while each has
 * less than a tenth of all mutants.
 */
export function drawSample(mutants: readonly Mutant[], sample: number, size: number): readonly Mutant[] {
  const salt = String(Math.floor(sample / samplesPerCircle) || '')
  const start = (sample % samplesPerCircle) / samplesPerCircle
  const ranked = mutants.map((mutant) => {
    const point =
      createHash('sha256')
        .update(salt + mutant.id)
        .digest()
        .readUInt32BE(0) /
      2 ** 32
    return { mutant, rank: (1 + point - start) % 1 }
  })
  return ranked
    .sort((a, b) => a.rank - b.rank)
    .slice(0, size)
    .map(({ mutant }) => mutant)
}

/** The condition is still evaluated, because it can have effects. */
export function mutatedSource(source: string, { guard: { start, end }, operator }: Mutant): string {
  return `${source.slice(0, start)}${operator}(${source.slice(start, end)})${source.slice(end)}`
}

function isExit(statement: ts.Statement): boolean {
  const last = ts.isBlock(statement) ? statement.statements.at(-1) : statement
  return (
    last !== undefined &&
    (ts.isReturnStatement(last) || ts.isThrowStatement(last) || ts.isBreakOrContinueStatement(last))
  )
}
