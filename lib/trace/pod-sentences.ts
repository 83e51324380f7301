/** Explains the states of pods, and picks the lines of their logs that are worth a step. */
import type { LogLineEvent, EventOrigin, PodStatusEvent } from './events.ts'
import { readLine } from './log-lines.ts'
import type { Sentence } from './raft-sentences.ts'
import type { FaultSpan } from './trace.ts'
import { counted } from './wording.ts'

/** A line that a process prints more often than this, with small variations, is treated as routine. */
const similarLinesMax = 3

export function explainPod(pod: PodStatusEvent & EventOrigin, before: PodStatusEvent | undefined): Sentence {
  const hasRestarted = before !== undefined && pod.restarts > before.restarts
  return {
    text: `${pod.process} ${hasRestarted ? 'has restarted, and ' : ''}is ${describePod(pod)}.`,
    tone: pod.isReady && !hasRestarted ? 'good' : 'warn',
  }
}

/** `not ready (CrashLoopBackOff, on n2, 3 restarts): db last exited with code 1` */
export function describePod({ status, isReady, restarts, node, reason }: PodStatusEvent): string {
  if (status === 'Deleted') return 'deleted'
  const facts = [status, node && `on ${node}`, restarts > 0 && counted(restarts, 'restart')].filter(Boolean)
  return `${isReady ? 'ready' : 'not ready'} (${facts.join(', ')})${reason ? `: ${reason}` : ''}`
}

/** `counts` has the number of earlier lines of each pattern, and is updated. */
export function explainLine(
  { process, text }: LogLineEvent & EventOrigin,
  counts: Map<string, number>,
): Sentence {
  const { severity = 'info', text: shown, fields, pattern } = readLine(text)
  const count = (counts.get(`${process} ${pattern}`) ?? 0) + 1
  counts.set(`${process} ${pattern}`, count)
  return {
    text: `${process} │ ${shown}${fields && `\n${fields}`}`,
    tone: severity === 'info' ? 'plain' : 'warn',
    isRoutine: count > similarLinesMax,
  }
}

/** The faults that leave the node of a pod without power. The API goes on reporting such a pod as ready. */
export function outagesOf(
  faults: readonly FaultSpan[],
  states: readonly (PodStatusEvent & EventOrigin)[],
): readonly FaultSpan[] {
  return faults.filter(({ startMs, unpoweredNodes = [] }) => {
    const { node = '' } = states.findLast(({ atMs }) => atMs <= startMs) ?? {}
    return unpoweredNodes.includes(node)
  })
}
