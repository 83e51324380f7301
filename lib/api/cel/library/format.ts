/**
 * `format.<name>()`: Kubernetes' named string formats.
 *
 * Source: k8s.io/apiserver pkg/cel/library/format.go.
 */
import { labelValueProblems, nameProblems, qualifiedNameProblems } from '../../meta/names.ts'
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { parseTimestamp } from '../time.ts'
import { CelList, Opaque, Optional } from '../values.ts'
import { textOf } from './arguments.ts'

type Problems = (text: string) => readonly string[]

const formatType = 'kubernetes.NamedFormat'

function unless(test: (text: string) => boolean, message: string): Problems {
  return (text) => (test(text) ? [] : [message])
}

const uuid = /^[0-9a-fA-F]{8}-?[0-9a-fA-F]{4}-?[0-9a-fA-F]{4}-?[0-9a-fA-F]{4}-?[0-9a-fA-F]{12}$/
const base64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

const formats: ReadonlyMap<string, Problems> = new Map<string, Problems>([
  ['dns1123Label', (text) => nameProblems('label', text)],
  ['dns1123Subdomain', (text) => nameProblems('subdomain', text)],
  ['dns1035Label', (text) => nameProblems('service', text)],
  ['qualifiedName', qualifiedNameProblems],
  ['dns1123LabelPrefix', (text) => nameProblems('label', text, true)],
  ['dns1123SubdomainPrefix', (text) => nameProblems('subdomain', text, true)],
  ['dns1035LabelPrefix', (text) => nameProblems('service', text, true)],
  ['labelValue', labelValueProblems],
  ['uri', unless((text) => URL.canParse(text) || text.startsWith('/'), 'invalid URI for request')],
  ['uuid', unless((text) => uuid.test(text), 'does not match the UUID format')],
  ['byte', unless((text) => base64.test(text), 'invalid base64')],
  [
    'date',
    unless((text) => /^\d{4}-\d{2}-\d{2}$/.test(text) && parseTimestamp(text) !== undefined, 'invalid date'),
  ],
  ['datetime', unless((text) => parseTimestamp(text) !== undefined, 'invalid datetime')],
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
    run: (name) => (formats.has(textOf(name)) ? new Optional(formatValue(textOf(name))) : new Optional()),
  }),
  memberFunction('validate', {
    parameters: `${formatType}, string`,
    result: 'optional_type(list(string))',
    run: (format, text) => {
      const problems = format instanceof Opaque ? formats.get(format.key) : undefined
      if (problems === undefined) throw new CelError('no such format')
      const found = problems(textOf(text))
      return found.length === 0 ? new Optional() : new Optional(CelList.of(found))
    },
    cost: ([, text]) => Math.max(1, Math.ceil(textOf(text).length * 0.1 * 15)),
  }),
]
