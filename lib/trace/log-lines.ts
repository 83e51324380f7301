/**
 * Reads the level and the message of a line that any program has logged, as JSON or as text. It knows the
 * usual names of fields and levels, and nothing about any application.
 */
import { patternOf } from './wording.ts'

export type Severity = 'error' | 'warning' | 'info'

export interface ReadLine {
  /** Undefined if the line names no level, like a line of a stack trace. */
  readonly severity: Severity | undefined
  /** The line without its timestamp. For a JSON line, only its level and message. */
  readonly text: string
  /** The other fields of a JSON line, as `key=value`. */
  readonly fields: string
  /** Equal for lines that the same statement has logged. */
  readonly pattern: string
}

const levelKeys = /^@?(l|s|lvl|level|severity|(log[._]?)?level_?(name)?|severity_?text)$/i
const messageKeys = [/^@?(msg|message)$/i, /^@?(m|mt|event|log|text|body|short_message)$/i]
const timeKeys = /^[@$]?(t|ts|time|timestamp|date|datetime|asctime)$/i
/** Bunyan and pino number their levels, and klog and MongoDB give only the initial. */
const severities: readonly (readonly [Severity, RegExp])[] = [
  ['error', /^(e|f|err|error|eror|fatal|d?panic|crit|critical|severe|alert|emerg|emergency|[56]0)$/i],
  ['warning', /^(w|wrn|warn|warning|40)$/i],
  ['info', /^(i|d\d?|inf|info|information|note|notice|log|dbg|debug|trace|[123]0)$/i],
]
/** klog's prefix, `level=error`, `[error]`, `<Error>`, `ERROR`, or `panic:` at the start. */
const levelMarks = /^([IWEF])\d{4} |\blevel="?(\w+)|[[<](\w+) *[\]>]|\b([A-Z]{3,})\b|^(\w+):/g
const timestamp = /\[?\d{4}[-/]\d\d[-/]\d\d[T ][\d:.,]+(Z|[+-][\d:]+| UTC)?\]?( -)? +/
/** A recorded line may have been cut off, so its fields are found without parsing the whole. */
const jsonField = /"((?:[^"\\]|\\.)*)"\s*:\s*(?:"((?:[^"\\]|\\.)*)|([\w.+-]+))"?/g

export function readLine(line: string): ReadLine {
  const json = jsonOf(line)
  if (json === undefined) {
    const text = line.replace(timestamp, '')
    const marks = Array.from(text.matchAll(levelMarks), (groups) => groups.slice(1).join(''))
    return { severity: marks.map(severityOf).find(Boolean), text, fields: '', pattern: patternOf(text) }
  }
  const { prefix, level, message, others } = json
  const severity = severityOf(level)
  const fields = others.map(([key, value]) => `${key}=${value}`).join(' ')
  const text = prefix + [severity?.toUpperCase() ?? level, message].filter(Boolean).join(' ')
  return { severity, text, fields, pattern: patternOf(text) }
}

/** Repeats the level and the message of a JSON line at its start, so that they survive if it is cut off. */
export function withMessageFirst(line: string): string {
  const json = jsonOf(line)
  if (json === undefined) return line
  const { prefix, level, message } = json
  return `${prefix}${JSON.stringify({ level, message }).slice(0, -1)},${line.slice(prefix.length + 1)}`
}

/** Undefined unless the line is a JSON object with a message. The name of a container may precede it. */
function jsonOf(line: string) {
  const prefix = /^([\w-]+: )?(?=\{\s*")/.exec(line)?.[0]
  if (prefix === undefined) return undefined
  const fields = Array.from(line.matchAll(jsonField), ([, key = '', text, scalar = '']) => {
    const value = text?.replace(/\\[nrt]/g, ' ').replace(/\\(["\\/])/g, '$1') ?? scalar
    return [key, value] as const
  })
  const valueOf = (keys: RegExp): string | undefined => fields.find(([key]) => keys.test(key))?.[1]
  const level = valueOf(levelKeys) ?? ''
  const message = messageKeys.map(valueOf).find(Boolean)
  if (message === undefined) return undefined
  const others = fields.filter(
    ([key, value]) => value !== message && !timeKeys.test(key) && !(levelKeys.test(key) && value === level),
  )
  return { prefix, level, message, others }
}

function severityOf(level: string): Severity | undefined {
  return severities.find(([, names]) => names.test(level))?.[0]
}
