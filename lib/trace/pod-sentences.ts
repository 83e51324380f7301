/** Explains the states of pods, and picks the lines of their logs that are worth a step. */
import type { LogLine, Origin, PodState } from './events.ts'
import type { Sentence } from './raft-sentences.ts'
import { counted, patternOf } from './wording.ts'

/** A process that prints a similar line more often than this is going about its usual work. */
const similarLinesMax = 3
const notable =
  /\b(warn(ing)?|err(or)?|fatal|panic|crit(ical)?|exception|promot\w+|elected|failover)\b|^[EWF]\d{4} /i

export function explainPod(pod: PodState & Origin, before: PodState | undefined): Sentence {
  const hasRestarted = before !== undefined && pod.restarts > before.restarts
  return {
    text: `${pod.process} ${hasRestarted ? 'has restarted, and ' : ''}is ${describePod(pod)}.`,
    tone: pod.isReady && !hasRestarted ? 'good' : 'warn',
  }
}

/** `not ready (CrashLoopBackOff, on n2, 3 restarts): db last exited with code 1` */
export function describePod({ status, isReady, restarts, node, reason }: PodState): string {
  if (status === 'Deleted') return 'deleted'
  const facts = [status, node && `on ${node}`, restarts > 0 && counted(restarts, 'restart')].filter(Boolean)
  return `${isReady ? 'ready' : 'not ready'} (${facts.join(', ')})${reason ? `: ${reason}` : ''}`
}

/** `counts` has the number of earlier lines of each pattern, and is updated. */
export function explainLine({ process, text }: LogLine & Origin, counts: Map<string, number>): Sentence {
  const pattern = `${process} ${patternOf(text)}`
  const count = (counts.get(pattern) ?? 0) + 1
  counts.set(pattern, count)
  return {
    // The step has a time of its own.
    text: `${process} │ ${text.replace(/\d{4}[-/]\d\d[-/]\d\d[T ][\d:.,]+(Z|[+-][\d:]+)? +/, '')}`,
    tone: notable.test(text) ? 'warn' : 'plain',
    isRoutine: count > similarLinesMax,
  }
}
