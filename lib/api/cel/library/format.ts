/**
 * `format.<name>()`: Kubernetes' named string formats.
 *
 * Source: k8s.io/apiserver pkg/cel/library/format.go.
 */
import { hasFormat } from '../../apiextensions/formats.ts'
import { labelValueProblems, nameProblems, qualifiedNameProblems } from '../../meta/names.ts'
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { celSizeOf, traversal } from '../runtime-cost.ts'
import { CelList, Opaque, Optional } from '../values.ts'
import { textArgument } from './arguments.ts'
import { checkRequestUrl } from './request-url.ts'

type Problems = (text: string) => readonly string[]

const formatType = 'kubernetes.NamedFormat'

function unlessValid(format: string, message: string): Problems {
  return (text) => (hasFormat(text, format) ? [] : [message])
}

function requestUrlProblems(text: string): readonly string[] {
  try {
    checkRequestUrl(text)
    return []
  } catch (error) {
    if (error instanceof CelError) return [error.message]
    throw error
  }
}

/** Each format with the length of the regular expression that Kubernetes charges for. */
const formats = new Map<string, readonly [Problems, patternLength: number]>([
  ['dns1123Label', [(text) => nameProblems('label', text), 30]],
  ['dns1123Subdomain', [(text) => nameProblems('subdomain', text), 60]],
  ['dns1035Label', [(text) => nameProblems('service', text), 30]],
  ['qualifiedName', [qualifiedNameProblems, 60]],
  ['dns1123LabelPrefix', [(text) => nameProblems('label', text, true), 30]],
  ['dns1123SubdomainPrefix', [(text) => nameProblems('subdomain', text, true), 60]],
  ['dns1035LabelPrefix', [(text) => nameProblems('service', text, true), 30]],
  ['labelValue', [labelValueProblems, 40]],
  ['uri', [requestUrlProblems, 1103]],
  ['uuid', [unlessValid('uuid', 'does not match the UUID format'), 70]],
  ['byte', [unlessValid('byte', 'invalid base64'), 84]],
  ['date', [unlessValid('date', 'invalid date'), 71]],
  ['datetime', [unlessValid('datetime', 'invalid datetime'), 71]],
])

function formatValue(name: string): Opaque {
  return new Opaque(formatType, name, name)
}

export const formatLibrary: readonly Overload[] = [
  ...Array.from(formats.keys(), (name) =>
    globalFunction(`format.${name}`, { parameters: '', result: formatType, run: () => formatValue(name) }),
  ),
  globalFunction('format.named', {
    parameters: 'string',
    result: `optional_type(${formatType})`,
    run: (name) =>
      formats.has(textArgument(name)) ? new Optional(formatValue(textArgument(name))) : new Optional(),
  }),
  memberFunction('validate', {
    parameters: `${formatType}, string`,
    result: 'optional_type(list(string))',
    run: (format, text) => {
      const problems = format instanceof Opaque ? formats.get(format.key)?.[0] : undefined
      if (problems === undefined) throw new CelError('no such format')
      const found = problems(textArgument(text))
      return found.length === 0 ? new Optional() : new Optional(CelList.of(found))
    },
    cost: ([format, text]) => {
      const patternLength = format instanceof Opaque ? formats.get(format.key)?.[1] : undefined
      return patternLength === undefined ? 1 : traversal(1 + celSizeOf(text)) * Math.ceil(patternLength / 4)
    },
  }),
]
