/**
 * Reads the events of Jepsen's `history.txt` and `jepsen.log`. Both have a process, a type, a function, a
 * value and perhaps an error in columns. The log has a prefix before them, and other messages between them.
 */
import { EdnReader } from './edn.ts'
import { valueText } from './values.ts'

const columns = String.raw`((?:\d+|:nemesis)[ \t]+:(?:invoke|ok|fail|info)[ \t].*)`
const layouts = {
  'jepsen.log': {
    event: new RegExp(String.raw`^.{0,40}?\bINFO\b.{0,200}?[ \t]${columns}`, 'm'),
    damagedEvent: /\bjepsen\.(util|print)\b[ :-]{1,4}\d+\t|^\d+\s+:(invoke|ok|fail|info)\s/,
  },
  'history.txt': { event: new RegExp(`^[ \\t]{0,40}${columns}`, 'm'), damagedEvent: /^\d+(\t|\s+:)/ },
}

/** Jepsen logs the first before the events of a run, and the second after them. */
const runBoundary = /\bjepsen\.core\b.{0,20}?\b(Running test|Run complete)\b/

export type LogLayout = keyof typeof layouts

/** Undefined if the text is EDN or JSON, or has no event. */
export function logLayoutOf(text: string): LogLayout | undefined {
  const head = text.trimStart().slice(0, 200)
  if (/^([{(;#]|\[\s*([{;#\]]|$))/.test(head)) return undefined
  if (/^.{0,40}\bINFO\b/.test(head) || layouts['jepsen.log'].event.test(text)) return 'jepsen.log'
  return layouts['history.txt'].event.test(text) ? 'history.txt' : undefined
}

/** @throws RangeError that begins with the line */
export function* eventsOfLog(
  text: string,
  layout: LogLayout,
): Generator<readonly [record: unknown, line: number]> {
  // Jepsen prints the error of a completion as it is, so an error may continue on further lines.
  let allowsOtherLines = layout === 'jepsen.log'
  let hasEvents = false
  let endOfRunLine: number | undefined
  for (const [index, row] of text.split(/\r\n?|\n/).entries()) {
    const line = index + 1
    const event = layouts[layout].event.exec(row)?.[1]
    if (hasEvents && !event && runBoundary.test(row)) endOfRunLine = line
    if (row.trim() === '' || (!event && allowsOtherLines && !layouts[layout].damagedEvent.test(row))) continue
    const fields = fieldsOf(event ?? '', line)
    // Each run has a new database, so the operations of two would contradict each other.
    if (endOfRunLine !== undefined && fields.process !== 'nemesis')
      throw new RangeError(
        `line ${endOfRunLine}: another run follows this line; split the log here, or check each run's directory in store/`,
      )
    hasEvents ||= fields.process !== 'nemesis'
    allowsOtherLines = layout === 'jepsen.log' || fields.type !== 'invoke'
    const loggedMs = Date.parse(
      `${/\d{4}-\d\d-\d\d [\d:]{8},\d{3}/.exec(row.slice(0, 40))?.[0].replace(',', '.')}Z`,
    )
    yield [{ ...fields, time: loggedMs * 1e6 }, line]
  }
}

function fieldsOf(
  event: string,
  line: number,
): Readonly<Record<'process' | 'type' | 'f' | 'value', unknown>> {
  // The nemesis may report any Java object, which need not be EDN.
  const [, nemesisType, action, text] = /^:nemesis\s+:(\w+)\s+:?(\S*)\s*(.*)/.exec(event) ?? []
  if (nemesisType)
    return { process: 'nemesis', type: nemesisType, f: action, value: text === 'nil' ? null : text }
  const reader = new EdnReader(event, 'edn', line).records()
  const [who, type, f, value] = Array.from({ length: 4 }, (): unknown => reader.next().value?.[0])
  if (value === undefined)
    throw new RangeError(`line ${line}: expected a process, a type, a function and a value`)
  if (event.includes('\uFFFD') && valueText(value).includes('\uFFFD'))
    throw new RangeError(`line ${line}: the value has bytes that are not text`)
  if (type === 'ok' && /\s\.\.\.[\])}]/.test(event))
    throw new RangeError(`line ${line}: the value has been shortened with "..."; check history.edn instead`)
  return { process: who, type, f, value }
}
