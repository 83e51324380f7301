/**
 * A fault that has been applied may still have had no effect, as when no packet tries to cross a partition,
 * or no write reaches a full disk. A *witness* is evidence of the effect, observed at the target while the
 * fault lasts. Each row of `faultKinds` names one, and a fault whose witness was not seen does not count
 * towards the verdict "held".
 */

/** Each witness, with the advice for a fault that lacks it. The advice completes "To make it count, …". */
export const witnesses = {
  /** No container of the target was started, and nothing of it was running when the fault ended. */
  'stayed-down': 'repeat the run, and report a bug in Skedia if the target runs again',
  /** No process of the target used the CPU between the start and the end of the fault. */
  'no-cpu-time': 'begin it while no container of the target is starting',
  /** The counters of the fault's firewall rules have grown. */
  'dropped-packets': 'give it a longer duration, or choose a link that the application uses',
  /** Packets have crossed the delayed link. */
  'delayed-packets': 'give it a longer duration, or choose a link that the application uses',
  /** The disk had no free block, and a client or a log has seen a write fail. */
  'refused-write':
    'store larger values or give it a longer duration, so that a write needs a new block of the disk (usually 4 KiB)',
  /** A byte of a file was read, and written back with one bit changed. */
  'flipped-bit': 'store data in the claim before the fault begins',
  /** A pod that existed before the disruption is gone or terminating. */
  'replaced-pods': 'change something in the template of the pods, such as an annotation',
  /** The process has counted the frames, syncs or timers that the fault affected. */
  'counted-hits': 'give it a longer duration, or choose a process that has work to do',
} as const

export type Witness = keyof typeof witnesses

/** Whether the witness of one fault was seen. */
export interface WitnessReport {
  readonly isSeen: boolean
  /** What was observed, such as `41 packets were dropped` or `no packet met it`. */
  readonly text: string
}

/** Makes the report. It is called once, just before its fault ends. */
export type FaultWatch = () => Promise<WitnessReport>

export function reportOf(isSeen: boolean, seenText: string, unseenText: string): WitnessReport {
  return { isSeen, text: isSeen ? seenText : unseenText }
}

export function downReport(isDown: boolean): WitnessReport {
  return reportOf(isDown, 'it stayed down', 'it was running before the fault had ended')
}

export function frozenReport(isFrozen: boolean): WitnessReport {
  return reportOf(isFrozen, 'it used no CPU time', 'it ran during the fault')
}

/** For links that have no packets to count, because the processes or the simulation cut them. */
export function cutLinksReport(areCut: boolean): WitnessReport {
  return reportOf(areCut, 'its links stayed cut', 'its links were not all cut')
}

/**
 * One report for a fault that has hit several targets. The witness counts as seen if it was seen at any of
 * them.
 */
export function mergedReport(reports: readonly (WitnessReport | undefined)[]): WitnessReport | undefined {
  const made = reports.filter((report) => report !== undefined)
  if (made.length === 0) return undefined
  const text = [...new Set(made.map((report) => report.text))].join(', ')
  return { isSeen: made.some(({ isSeen }) => isSeen), text }
}
