/**
 * Puts probes into the functions of a source file. V8's own coverage would slow down all code instead of a
 * few files, and does not show which way a comparison went.
 */
import ts from 'typescript'

export interface CoverageProbe {
  /** A probe is hit when its code is executed, or when that code is a condition with this value. */
  readonly kind: 'executed' | 'true' | 'false'
  readonly line: number
  readonly lastLine: number
  /** The first line of its code. */
  readonly text: string
  /** The statement or branch around it. */
  readonly parent: CoverageProbe | undefined
}

const comparisons = new Set(['===', '!==', '<', '<=', '>', '>='])
const shortCircuits = new Set(['&&', '||', '??'])

/**
 * Inserts probes into the source. The returned code calls `$hit` and `$branch` with probe numbers from
 * `first` on, and keeps its line numbers.
 */
export function instrument(
  source: string,
  first: number,
): { code: string; probes: readonly CoverageProbe[] } {
  const file = ts.createSourceFile('source.ts', source, ts.ScriptTarget.Latest, true)
  const lineAt = (offset: number): number => file.getLineAndCharacterOfPosition(offset).line + 1
  const probes: CoverageProbe[] = []
  let code = ''
  let copied = 0
  const insert = (offset: number, text: string): void => {
    code += source.slice(copied, offset) + text
    copied = offset
  }
  const visit = (node: ts.Node, outer: CoverageProbe | undefined): void => {
    // A planted bug discards a condition by writing `void (condition)`. Add no probes there, because they
    // would guide the search to the bug.
    if (ts.isVoidExpression(node) && ts.isParenthesizedExpression(node.expression)) return
    let parent = outer
    let suffix = ''
    const wrap = (kinds: readonly CoverageProbe['kind'][], before: string, after: string): void => {
      insert(node.getStart(), before.replace('#', String(first + probes.length)))
      suffix = after + suffix
      const [text = ''] = node.getText().split('\n', 1)
      for (const kind of kinds)
        probes.push({ kind, line: lineAt(node.getStart()), lastLine: lineAt(node.end), text, parent })
      if (kinds.includes('executed')) parent = probes.at(-1)
    }
    if (ts.findAncestor(node.parent, ts.isFunctionLike)) {
      if (isListedStatement(node)) wrap(['executed'], ';$hit(#);', '')
      else if (isLoneStatement(node)) wrap(['executed'], '{$hit(#);', '}')
      else if (isOptionalExpression(node)) wrap(['executed'], '($hit(#), ', ')')
      if (isCondition(node)) wrap(['true', 'false'], '$branch(#, (', '))')
    }
    node.forEachChild((child) => visit(child, parent))
    if (suffix) insert(node.end, suffix)
  }
  visit(file, undefined)
  return { code: code + source.slice(copied), probes }
}

function isListedStatement(node: ts.Node): boolean {
  // A function declaration gets no probe. It is hoisted, so it can follow a `return`.
  if (!ts.isStatement(node) || ts.isFunctionDeclaration(node)) return false
  return ts.isBlock(node.parent) || ts.isCaseOrDefaultClause(node.parent)
}

/** The body of an `if` or a loop, without braces. */
function isLoneStatement(node: ts.Node): boolean {
  if (!ts.isStatement(node) || ts.isBlock(node)) return false
  return ts.isIfStatement(node.parent) || ts.isIterationStatement(node.parent, false)
}

/** Whether the enclosing statement can run without evaluating this expression. */
function isOptionalExpression(node: ts.Node): boolean {
  const { parent } = node
  if (ts.isArrowFunction(parent)) return node === parent.body && !ts.isBlock(node)
  if (ts.isConditionalExpression(parent)) return node === parent.whenTrue || node === parent.whenFalse
  return (
    ts.isBinaryExpression(parent) &&
    node === parent.right &&
    shortCircuits.has(parent.operatorToken.getText())
  )
}

function isCondition(node: ts.Node): boolean {
  if (ts.isIfStatement(node.parent)) return node === node.parent.expression
  return ts.isBinaryExpression(node) && comparisons.has(node.operatorToken.getText())
}
