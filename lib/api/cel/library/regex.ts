/**
 * RE2 regular expressions. Matching takes linear time, so no pattern can block the process.
 *
 * Source: k8s.io/apiserver pkg/cel/library/regex.go.
 */
import { RE2JS, RE2JSException } from 're2js'
import { CelError } from '../errors.ts'
import { memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { celSizeOf, traversal } from '../runtime-cost.ts'
import { CelList } from '../values.ts'
import type { CelValue } from '../values.ts'
import { intArgument, textArgument } from './arguments.ts'

const patternsMax = 256
/** A process-wide cache of compiled patterns, oldest first. */
const patterns = new Map<string, RE2JS>()

/** @throws CelError if the pattern is not valid RE2 */
export function compilePattern(text: string): RE2JS {
  const known = patterns.get(text)
  if (known !== undefined) return known
  try {
    const pattern = RE2JS.compile(text)
    const [oldest] = patterns.keys()
    if (patterns.size >= patternsMax && oldest !== undefined) patterns.delete(oldest)
    patterns.set(text, pattern)
    return pattern
  } catch (error) {
    if (error instanceof RE2JSException) throw new CelError(error.message)
    throw error
  }
}

/** `text.matches(pattern)`. The match is unanchored. */
export function matches(text: CelValue | undefined, pattern: CelValue | undefined): boolean {
  return compilePattern(textArgument(pattern)).test(textArgument(text))
}

/** Proportional to string length times pattern size, assuming four characters per pattern element. */
export const regexCost: CallCost = ([text, pattern]) =>
  traversal(1 + celSizeOf(text)) * Math.ceil(celSizeOf(pattern) / 4)

/** As in Go, an empty match does not count directly after another match, or inside a character. */
function findAll(text: string, pattern: string, max: number): readonly string[] {
  const matcher = compilePattern(pattern).matcher(text)
  const found: string[] = []
  let previousEnd = -1
  while ((max < 0 || found.length < max) && matcher.find()) {
    const end = matcher.end()
    const isInsideCharacter = /[\udc00-\udfff]/.test(text.charAt(end))
    if (end !== previousEnd && !isInsideCharacter) found.push(matcher.group() ?? '')
    previousEnd = end
  }
  return found
}

export const regexLibrary: readonly Overload[] = [
  memberFunction('find', {
    parameters: 'string, string',
    result: 'string',
    run: (text, pattern) => findAll(textArgument(text), textArgument(pattern), 1)[0] ?? '',
    cost: regexCost,
  }),
  memberFunction('findAll', {
    parameters: 'string, string',
    result: 'list(string)',
    run: (text, pattern) => CelList.of(findAll(textArgument(text), textArgument(pattern), -1)),
    cost: regexCost,
  }),
  memberFunction('findAll', {
    parameters: 'string, string, int',
    result: 'list(string)',
    run: (text, pattern, max) =>
      CelList.of(findAll(textArgument(text), textArgument(pattern), Number(intArgument(max)))),
    cost: regexCost,
  }),
]
