/**
 * Picks the lines of the pods' logs that are most likely to explain a verdict: each pod's first error after
 * the first fault, and some lines that are unlike any before that fault.
 *
 * A fault can cause hundreds of new kinds of line. The lines are ranked by their words, because a program
 * that does something unusual mentions it in many different messages. A word counts less if it was also used
 * before the fault, or if the other pods use it too.
 */
import { isDefined } from '../platform/narrowing.ts'
import type { LogLineEvent, EventOrigin } from './events.ts'
import { type ReadLine, readLine } from './log-lines.ts'
import { faultsOf, type Trace } from './trace.ts'
import { byNaturalOrder } from './wording.ts'

export interface EvidenceLine extends ReadLine {
  readonly event: LogLineEvent & EventOrigin
  /** The following lines that are not indented. In a stack trace, these say what went wrong. */
  readonly causes: readonly string[]
}

export interface PodEvidence {
  readonly pod: string
  readonly firstError: EvidenceLine | undefined
  /** The first line of each new kind, in order of time. */
  readonly novel: readonly EvidenceLine[]
  /** The most informative lines of `novel`, without `firstError`. */
  readonly chosen: readonly EvidenceLine[]
  /** The word that best distinguishes the lines of `novel` from the others, if one stands out. */
  readonly topic: string | undefined
}

const chosenMax = 4
const topicValueMin = 5
const causesMax = 2
/** A program prints the lines of one entry within this time. */
const entryMs = 100
const weights = { error: 4, warning: 2, info: 1 }
/** For a line that names no level. */
const failureWords = /\b(error|fatal|panic|traceback)\b|\w(Error|Exception)\b/i

/**
 * Many programs log warnings at each start, so a line continues a warning only if it is part of a stack
 * trace.
 */
const stackWords = /\w(Error|Exception)\b|^Caused by\b|^Traceback\b/

/** Without a fault, every line is new. Pods without a new line or an error are left out. */
export function logEvidenceOf(trace: Trace): readonly PodEvidence[] {
  const faultMs = faultsOf(trace)[0]?.startMs ?? -Infinity
  const pods = new Set(trace.events.filter(({ type }) => type === 'pod').map(({ process }) => process))
  const lines = trace.events.filter((event) => event.type === 'log')
  const logs = [...pods].sort(byNaturalOrder).map((pod) => {
    const entries = entriesOf(lines.filter(({ process }) => process === pod))
    const count = entries.filter(({ event }) => event.atMs < faultMs).length
    return { pod, before: entries.slice(0, count), after: entries.slice(count) }
  })
  const usual = new Map(logs.flatMap(({ before }) => before).map((entry) => [kindOf(entry), entry]))
  const usualWords = countsOf([...usual.values()].flatMap(wordsOf))
  const news = logs.map(({ pod, after }) => {
    const seen = new Set(usual.keys())
    const novel = after.filter((entry) => !seen.has(kindOf(entry)) && seen.add(kindOf(entry)))
    const words = countsOf(novel.flatMap(wordsOf))
    // An error that a pod also logs without any fault is only shown if there is no other.
    const firstError = [...novel, ...after].find(({ severity }) => severity === 'error')
    return { pod, novel, words, firstError }
  })
  const kinds = [...usual.values(), ...news.flatMap(({ novel }) => novel)]
  const kindCounts = countsOf(kinds.flatMap(wordsOf))
  const podCounts = countsOf(news.flatMap(({ words }) => [...words.keys()]))
  return news
    .map(({ words, ...own }) => {
      const values = new Map(
        Array.from(words, ([word, count]) => {
          // A word that occurs in most lines, such as their level, carries no information.
          if (2 * (kindCounts.get(word) ?? 0) > kinds.length) return [word, 0]
          const newShare = count / (count + (usualWords.get(word) ?? 0))
          return [word, (count * newShare ** 2) / (podCounts.get(word) ?? 1)]
        }),
      )
      const [topic] = [...values].filter(([, value]) => value >= topicValueMin).sort((a, b) => b[1] - a[1])
      const others = own.novel.filter((entry) => entry !== own.firstError)
      return own.firstError || others.length > 0
        ? { ...own, topic: topic?.[0], chosen: mostTelling(others, values) }
        : undefined
    })
    .filter(isDefined)
}

/**
 * Chooses the most informative lines. Each choice halves the `values` of the line's words, so that one topic
 * does not take every place.
 */
function mostTelling(entries: readonly EvidenceLine[], values: Map<string, number>): readonly EvidenceLine[] {
  const left = new Map(entries.map((entry) => [entry, wordsOf(entry)]))
  for (let count = 0; count < chosenMax; count += 1) {
    const scored = [...left].map(([entry, words]) => {
      const own = words.map((word) => values.get(word) ?? 0).sort((a, b) => b - a)
      // The line's best word counts most, and each further word half as much. With a plain sum, the longest
      // line would win.
      const value = own.reduce((sum, each, rank) => sum + each / 2 ** rank, 1)
      return { entry, words, score: value * weights[entry.severity ?? 'info'] }
    })
    const [best] = scored.sort((a, b) => b.score - a.score)
    if (best === undefined) break
    left.delete(best.entry)
    for (const word of best.words) values.set(word, (values.get(word) ?? 0) / 2)
  }
  return entries.filter((entry) => !left.has(entry))
}

/** An indented line continues the entry before it, and so does a line without a level after an error. */
function entriesOf(lines: readonly (LogLineEvent & EventOrigin)[]): readonly EvidenceLine[] {
  const entries: (EvidenceLine & { readonly causes: string[] })[] = []
  for (const event of lines) {
    const line = readLine(event.text)
    const last = entries.at(-1)
    const isIndented = /^([\w-]+: )?\s/.test(event.text)
    const mayContinue = last && line.severity === undefined && event.atMs - last.event.atMs < entryMs
    if (mayContinue && isIndented) continue
    if (
      mayContinue &&
      (last.severity === 'error' || (last.severity === 'warning' && stackWords.test(line.text)))
    ) {
      // The last cause is the innermost one.
      last.causes[Math.min(last.causes.length, causesMax - 1)] = line.text
      continue
    }
    const severity = line.severity ?? (failureWords.test(line.text) ? 'error' : undefined)
    entries.push({ ...line, severity, event, causes: [] })
  }
  return entries
}

function kindOf({ pattern, causes }: EvidenceLine): string {
  return pattern + (causes[0]?.replace(/\d+/g, '') ?? '')
}

function wordsOf(entry: EvidenceLine): readonly string[] {
  return [
    ...new Set(
      kindOf(entry)
        .toLowerCase()
        .match(/\p{L}{4,}/gu),
    ),
  ]
}

function countsOf(words: readonly string[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const word of words) counts.set(word, (counts.get(word) ?? 0) + 1)
  return counts
}
