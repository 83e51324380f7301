/** A six-step guided tour. It injects no faults itself, and waits for the user to do so. */
import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { describeDuration } from '../../../lib/trace/wording.ts'
import { failoverCost, hasFault } from '../phrases.ts'
import type { DashboardFrame } from '../protocol.ts'
import { useKeys } from '../../../lib/trace/browser/keys.ts'
import { GuideCard } from './guide-card.tsx'

interface Step {
  /** The id of the element that the step is about. */
  readonly about: string
  readonly title: string
  readonly text: (frame: DashboardFrame) => string
  /** The tour advances automatically once `until` returns true. */
  readonly until?: (frame: DashboardFrame) => boolean
}

const steps: readonly [Step, ...Step[]] = [
  {
    about: 'store',
    title: 'This is your cluster’s data store',
    text: () =>
      'Each circle is a real process with a full copy of the cluster state. The star marks the leader, which orders all writes.',
  },
  {
    about: 'log',
    title: 'A write needs a majority',
    text: () =>
      'A test client writes while this page is open. Each write becomes a log entry, and is acknowledged once a majority of the members have it on disk.',
  },
  {
    about: 'store',
    title: 'Now kill the leader',
    text: () =>
      'The leader is selected. Click the red Kill button or press k. The process receives SIGKILL, so it cannot shut down gracefully.',
    until: (frame) => frame.members.some(({ name }) => hasFault(frame, 'killed', name)),
  },
  { about: 'failover', title: 'How long did the failover take?', text: costText },
  {
    about: 'log',
    title: 'Bring it back',
    text: () =>
      'The killed member is falling behind. Click Heal everything or press h, and watch it catch up.',
    until: (frame) => frame.faults.length === 0 && frame.members.every(({ term }) => term !== null),
  },
  {
    about: 'lamp',
    title: 'Try to turn this indicator red',
    text: () =>
      'It stays green as long as all reads and writes are linearizable. Pause the leader, drag across its links, or kill two members at once.',
  },
]

function costText({ leader, failover, traffic }: DashboardFrame): string {
  if (leader === null)
    return 'Electing a leader takes a majority of the members. Until then, writes are blocked.'
  if (!traffic.isOn) return `${leader} is now the leader. Start the traffic to measure failovers here.`
  if (failover?.to !== leader) return `${leader} is the leader. The next failover will be shown here.`
  return `The others elected ${leader}. The client waited for ${describeDuration(failover.durationMs)}: ${failoverCost(failover)}.`
}

export function Tour(props: {
  readonly frame: DashboardFrame
  readonly select: (name: string) => void
  readonly onClose: () => void
}): VNode {
  const { frame, onClose } = props
  const [index, setIndex] = useState(0)
  const step = steps[index] ?? steps[0]
  const isWaiting = step.until?.(frame) === false
  const isLast = index === steps.length - 1
  const waitedAt = useRef<number>(null)
  const back = () => setIndex(Math.max(0, index - 1))
  const next = () => (isLast ? onClose() : setIndex(isWaiting ? index : index + 1))
  useKeys({ ArrowLeft: back, ArrowRight: next, Escape: onClose })
  useLayoutEffect(() => {
    if (!isWaiting && waitedAt.current === index) next()
    waitedAt.current = isWaiting ? index : null
    if (isWaiting && step.about === 'store' && frame.leader !== null) props.select(frame.leader)
  }, [index, isWaiting, frame.leader])
  const buttons = (
    <>
      <button class="quiet" onClick={onClose}>
        Skip
      </button>
      <button disabled={index === 0} onClick={back}>
        Back
      </button>
      <button class="primary" disabled={isWaiting} onClick={next}>
        {isWaiting ? 'Your turn' : isLast ? 'Done' : 'Next'}
      </button>
    </>
  )
  return (
    <GuideCard
      label="Tour"
      index={index}
      count={steps.length}
      about={step.about}
      title={step.title}
      buttons={buttons}
    >
      <p>{step.text(frame)}</p>
    </GuideCard>
  )
}
