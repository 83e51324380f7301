/**
 * The values of writes, and what is known of the other values in an application. A chart keeps its data
 * between tests, so the last read is also judged by the reads that came before the faults.
 */
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { clipped, patternOf } from '../../../lib/trace/wording.ts'
import type { OtherValues, ValueSample } from '../../checkers/application-record.ts'

/** By the name of a replica, all values that a read of it has returned. */
export type ReplicaReads = ReadonlyMap<string, ReadonlySet<string>>

const examplesMax = 3
const exampleLengthMax = 60
/** The values that this process has given to writes. */
let issued: { readonly first: number; last: number } | undefined

/**
 * A value for a new write. An equal value that an earlier run has left in the application would hide its
 * loss. The earlier run may belong to another process, so each process starts at a random point.
 */
export function nextValue(): string {
  if (issued === undefined) {
    const first = 1e9 + createNodePlatform({ component: 'library', logLevel: 'silent' }).random.int(1e9)
    issued = { first, last: first }
  } else {
    issued.last += 1
  }
  return `${issued.last}`
}

export class EarlierValues {
  /** The first and the latest of the reads before the faults. */
  #first: ReplicaReads | undefined
  #latest: ReplicaReads | undefined
  readonly #acknowledged: ReadonlySet<string>

  /** `acknowledged` has the writes of earlier tests, which the application may have kept or not. */
  constructor(acknowledged: ReadonlySet<string> = new Set()) {
    this.#acknowledged = acknowledged
  }

  /** Takes a read that came before any fault. */
  note(reads: ReplicaReads): void {
    if (this.#first) this.#latest = reads
    else this.#first = reads
  }

  /** The values that every replica had before this run, and so must still have. */
  get replicated(): ReadonlySet<string> {
    const reads = [...(this.#first?.values() ?? []), ...(this.#latest?.values() ?? [])]
    const common = [...(reads[0] ?? [])].filter((value) => reads.every((own) => own.has(value)))
    return new Set(common.filter((value) => this.#isJudged(value)))
  }

  /** `written` are the values of this run. Undefined if no read came before the faults. */
  judge(reads: ReplicaReads, written: Pick<ReadonlySet<string>, 'has'>): OtherValues | undefined {
    if (this.#first === undefined) return undefined
    const atFirst = allReadValues(this.#first)
    const atLatest = allReadValues(this.#latest ?? this.#first)
    // A value that only some replicas had may be a write without acknowledgement, which they may discard.
    const acknowledged = [...atFirst].filter((value) => this.#acknowledged.has(value))
    const earlier = [...new Set([...this.replicated, ...acknowledged])].filter((value) => !written.has(value))
    // A client may also print lines that are no values, such as `(3 rows)`. Those change without any fault.
    const changing = [...atFirst, ...atLatest].filter(
      (value) => atFirst.has(value) !== atLatest.has(value) && !looksWritten(value),
    )
    const noise = new Set(changing.map(patternOf))
    const isUnexpected = (value: string): boolean =>
      this.#isJudged(value) &&
      !atFirst.has(value) &&
      !wasIssued(value) &&
      (looksWritten(value) || !noise.has(patternOf(value)))
    const found = allReadValues(reads)
    const kept = [...this.replicated].filter((value) => found.has(value) && !written.has(value))
    return {
      earlierCount: earlier.length,
      lost: sampleOf(earlier.filter((value) => !found.has(value))),
      lacking: byReplica(reads, (own) => kept.filter((value) => !own.has(value))),
      unexpected: byReplica(reads, (own) => [...own].filter(isUnexpected)),
    }
  }

  /** It takes two reads to tell other text that is stored from the changing output of a client. */
  #isJudged(value: string): boolean {
    return looksWritten(value) || (this.#latest !== undefined && value.trim() !== '')
  }
}

export function allReadValues(reads: ReplicaReads): ReadonlySet<string> {
  return new Set([...reads.values()].flatMap((values) => [...values]))
}

function looksWritten(value: string): boolean {
  return /^[1-9]\d{9}$/.test(value)
}

/** The write of an earlier run may take effect late, if its outcome was unknown. */
function wasIssued(value: string): boolean {
  return (
    looksWritten(value) &&
    issued !== undefined &&
    issued.first <= Number(value) &&
    Number(value) <= issued.last
  )
}

function byReplica(
  reads: ReplicaReads,
  select: (own: ReadonlySet<string>) => readonly string[],
): Record<string, ValueSample> {
  const samples = [...reads].map(([name, own]) => [name, sampleOf(select(own))] as const)
  return Object.fromEntries(samples.filter(([, { count }]) => count > 0))
}

function sampleOf(values: readonly string[]): ValueSample {
  return {
    count: values.length,
    examples: values.slice(0, examplesMax).map((value) => clipped(value, exampleLengthMax)),
  }
}
