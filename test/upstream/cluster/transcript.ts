/** What a scenario's objects were after each step, as values and as text. */
import { type UpstreamScenario, sectionsOf } from './scenario.ts'

/** Values by object and field, such as `Pod/a status.phase`. */
export type FieldSnapshot = ReadonlyMap<string, string>

export interface Transcript extends UpstreamScenario {
  /** One for each step. */
  readonly snapshots: readonly FieldSnapshot[]
}

export interface TranscriptDifference {
  readonly step: number
  readonly key: string
  readonly upstream: string
  readonly skedia: string
}

export const absent = '-'
/** Stands for a value on which two runs of Kubernetes disagree. */
export const maskedValue = '?'

/** Masks what differs between two runs of one scenario. */
export function mergeRuns(first: Transcript, second: Transcript): Transcript {
  const snapshots = first.snapshots.map((snapshot, step) => {
    const merged = new Map(snapshot)
    for (const key of changes(snapshot, second.snapshots[step]).keys()) merged.set(key, maskedValue)
    return merged
  })
  return { ...first, snapshots }
}

export function transcriptDifferencesOf(
  upstream: Transcript,
  skedia: Transcript,
): readonly TranscriptDifference[] {
  return upstream.snapshots
    .flatMap((snapshot, step) =>
      Array.from(changes(snapshot, skedia.snapshots[step]), ([key, value]) => ({
        step,
        key,
        upstream: snapshot.get(key) ?? absent,
        skedia: value,
      })),
    )
    .filter((difference) => difference.upstream !== maskedValue)
}

/** The new values of the keys that differ, in sorted order. */
export function changes(before: FieldSnapshot = new Map(), after: FieldSnapshot = new Map()): FieldSnapshot {
  const keys = [...new Set([...before.keys(), ...after.keys()])]
  return new Map(
    keys
      .filter((key) => before.get(key) !== after.get(key))
      .sort()
      .map((key) => [key, after.get(key) ?? absent]),
  )
}

/** Below each step is what it changed, with one line for each part of an object, such as its status. */
export function formatTranscript({ title, steps, snapshots }: Transcript): string {
  const lines = steps.flatMap((step, index) => {
    const parts = new Map<string, string>()
    for (const [key, value] of changes(snapshots[index - 1], snapshots[index])) {
      const dot = key.indexOf('.', key.indexOf(' '))
      const part = key.slice(0, dot)
      parts.set(part, `${parts.get(part) ?? `  ${part}`}\t${key.slice(dot + 1)}=${value}`)
    }
    return [step, ...parts.values()]
  })
  return `== ${title}\n${lines.join('\n')}\n`
}

export function parseTranscripts(text: string): readonly Transcript[] {
  return sectionsOf(text).map(([title = '', ...lines]) => {
    const steps: string[] = []
    const snapshots: Map<string, string>[] = []
    for (const line of lines) {
      if (!line.startsWith(' ')) {
        steps.push(line)
        snapshots.push(new Map(snapshots.at(-1)))
        continue
      }
      const [part, ...cells] = line.trimStart().split('\t')
      for (const cell of cells) {
        const [field, value = ''] = cell.split(/=(.*)/)
        if (value === absent) snapshots.at(-1)?.delete(`${part}.${field}`)
        else snapshots.at(-1)?.set(`${part}.${field}`, value)
      }
    }
    return { title, steps, snapshots }
  })
}
