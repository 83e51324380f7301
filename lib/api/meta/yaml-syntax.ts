/**
 * Parses YAML into syntax trees, and accepts what Go's parser accepts although the specification does not:
 * flow collections and quoted strings that continue on unindented lines, and comments with no space before.
 */
import { Composer, type CST, type Document, Lexer, type LineCounter, Parser } from 'yaml'
import { trusted } from './json.ts'

type LexerState = () => Generator<string, unknown>

/** Private members of the library's lexer. Its version is pinned, and `yaml.test.ts` fails if they change. */
interface LexerInternals {
  indentNext: number
  parseFlowCollection: LexerState
  parseQuotedScalar: LexerState
}

/** Each document of the text, with scalars left as strings. @throws Error that names the line */
export function* syntaxTrees(
  text: string,
  lines: LineCounter,
  nestingMax: number,
): Generator<Document.Parsed> {
  const composer = new Composer({
    schema: 'failsafe',
    resolveKnownTags: false,
    merge: false,
    uniqueKeys: false,
  })
  for (const document of composer.compose(tokens(text, lines, nestingMax))) {
    const problem = document.errors.find(({ message }) => !message.startsWith('Comments must be separated'))
    if (problem) throw new Error(`line ${lines.linePos(problem.pos[0]).line}: ${problem.message}`)
    yield document
  }
}

function* tokens(text: string, lines: LineCounter, nestingMax: number): Generator<CST.Token> {
  const parser = new Parser(lines.addNewLine)
  lines.addNewLine(0)
  let indicatorsInLine = 0
  for (const lexeme of tolerantLexer().lex(text.replace(/\r\n?/g, '\n'))) {
    yield* parser.next(lexeme)
    if (lexeme === '-' || lexeme === '?') indicatorsInLine += 1
    else if (lexeme === ',' || lexeme.includes('\n')) indicatorsInLine = 0
    // Limit the depth here, because the library's composer is recursive. Two entries of the stack are the
    // document and a scalar, and not collections.
    if (Math.max(parser.stack.length - 2, indicatorsInLine) > nestingMax)
      throw new Error('exceeded max depth')
  }
  yield* parser.end()
}

function tolerantLexer(): Lexer {
  const lexer = new Lexer()
  const internals = trusted<LexerInternals>(lexer)
  for (const name of ['parseFlowCollection', 'parseQuotedScalar'] as const) {
    const strict = internals[name].bind(lexer)
    internals[name] = function* () {
      const { indentNext } = internals
      internals.indentNext = 0
      const next = yield* strict()
      internals.indentNext = indentNext
      return next
    }
  }
  return lexer
}
