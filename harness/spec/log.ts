/**
 * A log in the model holds only the term of each entry. It is immutable and run-length encoded from the end,
 * so that long logs are cheap. `1 1 3` is {3, 3, {2, 1, empty}}.
 */
export interface SpecLog {
  readonly lastIndex: number
  readonly lastTerm: number
  /** The log before the first entry of `lastTerm`. */
  readonly earlier?: SpecLog | undefined
}

export const emptyLog: SpecLog = { lastIndex: 0, lastTerm: 0 }

/** The first `length` entries, or all if there are fewer. */
export function logPrefix(log: SpecLog, length: number): SpecLog {
  if (length >= log.lastIndex || !log.earlier) return log
  if (length <= log.earlier.lastIndex) return logPrefix(log.earlier, length)
  return { lastIndex: length, lastTerm: log.lastTerm, earlier: log.earlier }
}

/** 0 at index 0; undefined beyond the end. */
export function specTermAt(log: SpecLog, index: number): number | undefined {
  return index > log.lastIndex ? undefined : logPrefix(log, index).lastTerm
}

/** With entries of `term` added up to `index`. */
export function extendLog(
  log: SpecLog,
  { term, index }: { readonly term: number; readonly index: number },
): SpecLog {
  return { lastIndex: index, lastTerm: term, earlier: term === log.lastTerm ? log.earlier : log }
}

export function startsWith(log: SpecLog, start: SpecLog): boolean {
  return areEqual(logPrefix(log, start.lastIndex), start)
}

function areEqual(a: SpecLog | undefined, b: SpecLog | undefined): boolean {
  return (
    a === b ||
    (a?.lastIndex === b?.lastIndex && a?.lastTerm === b?.lastTerm && areEqual(a?.earlier, b?.earlier))
  )
}

/** Raft paper 5.4.1. */
export function isUpToDate(log: SpecLog, other: SpecLog): boolean {
  return log.lastTerm === other.lastTerm ? log.lastIndex >= other.lastIndex : log.lastTerm > other.lastTerm
}
