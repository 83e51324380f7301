/**
 * What goes wrong in CEL, in upstream's words.
 *
 * `CompileError` is about an expression, whatever its input; `CelError` about one evaluation: `&&`, `||` and
 * the quantifiers pass over it where the other side decides. `CostError` ends an evaluation for good.
 * Source: cel-go common/errors.go (the frame with a caret), interpreter and common/types (the texts).
 */

/** A place in an expression and what is wrong there. */
export interface Issue {
  readonly message: string
  /** Index of a UTF-16 unit. */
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

/** An expression that cannot be used. The message holds each issue in a frame. */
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

/** An evaluation that has no value. */
export class CelError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'CelError'
  }
}

/** An evaluation that was ended because it cost too much. */
export class CostError extends Error {
  constructor() {
    super('operation cancelled: actual cost limit exceeded')
    this.name = 'CostError'
  }
}

/** The error of a call whose arguments fit no overload. */
export function noSuchOverload(): CelError {
  return new CelError('no such overload')
}
