/**
 * CEL errors, with upstream's messages.
 *
 * `CompileError` means that the expression is invalid for any input. `CelError` is a runtime error, which
 * `&&`, `||` and the quantifiers ignore if another operand determines the result. `CostError` always aborts
 * the evaluation.
 *
 * Source: cel-go common/errors.go (source snippets), interpreter and common/types (messages).
 */

/** An error at a position in an expression. */
export interface Issue {
  readonly message: string
  /** Offset in UTF-16 code units. */
  readonly position: number
}

/** Each issue repeats its line of the expression, which may be 100 kB long. */
const issuesShownMax = 100

function frame(expression: string, issue: Issue): string {
  const before = expression.slice(0, issue.position)
  const lineStart = before.lastIndexOf('\n') + 1
  const line = expression.slice(lineStart).split('\n', 1)[0] ?? ''
  const column = issue.position - lineStart
  const lineNumber = before.split('\n').length
  return `ERROR: <input>:${lineNumber}:${column + 1}: ${issue.message}\n | ${line}\n | ${'.'.repeat(column)}^`
}

/** An invalid expression. The message shows each issue with a source snippet. */
export class CompileError extends Error {
  readonly issues: readonly Issue[]
  constructor(expression: string, issues: readonly Issue[]) {
    super(
      issues
        .slice(0, issuesShownMax)
        .map((issue) => frame(expression, issue))
        .join('\n'),
    )
    this.name = 'CompileError'
    this.issues = issues
  }
}

/** A runtime error in an expression. */
export class CelError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'CelError'
  }
}

/** The evaluation exceeded its cost limit. */
export class CostError extends Error {
  constructor() {
    super('operation cancelled: actual cost limit exceeded')
    this.name = 'CostError'
  }
}

/** The error for a call whose arguments match no overload. */
export function noSuchOverload(): CelError {
  return new NoSuchOverload('no such overload')
}

export class NoSuchOverload extends CelError {
  readonly code = 'E_NO_SUCH_OVERLOAD'
}
