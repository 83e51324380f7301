/** Six steps for a newcomer. The tour breaks nothing itself: it waits until the user has. */
import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { duration, failoverCost, hasFault } from '../phrases.ts'
import type { Frame } from '../protocol.ts'
import { useKeys } from './keys.tsx'

interface Step {
  /** The id of the element that the step is about. */
  readonly about: string
  readonly title: string
  readonly text: (frame: Frame) => string
  /** The step waits for this, and goes on by itself when it comes true. */
  readonly until?: (frame: Frame) => boolean
}

const steps: readonly [Step, ...Step[]] = [
  {
    about: 'store',
    title: 'This is your cluster’s memory',
    text: () =>
      'Each circle is a real process with a copy of all that Kubernetes knows. The one with the star is the leader, which puts all writes in order.',
  },
  {
    about: 'log',
    title: 'A write needs a majority',
    text: () =>
      'A test client writes while you watch. Each write becomes an entry in the log, and is acknowledged once most members have it on disk.',
  },
  {
    about: 'store',
    title: 'Now kill the leader',
    text: () =>
      'The leader is selected. Press the red Kill button, or the key k. The process gets SIGKILL and no time to say goodbye.',
    until: (frame) => frame.members.some(({ name }) => hasFault(frame, 'killed', name)),
  },
  { about: 'failover', title: 'What did it cost?', text: costText },
  {
    about: 'log',
    title: 'Bring it back',
    text: () =>
      'The dead member misses every new entry. Press Heal everything, or the key h, and watch it catch up.',
    until: (frame) => frame.faults.length === 0 && frame.members.every(({ term }) => term !== null),
  },
  {
    about: 'lamp',
    title: 'Try to turn this lamp red',
    text: () =>
      'It stays green while all answers are ones that a single machine could have given. Pause the leader, drag across its links, or kill two members at once.',
  },
]

function costText({ leader, failover, traffic }: Frame): string {
  if (leader === null) return 'Only a majority of the members can elect a leader. Until then writes wait.'
  if (!traffic.isOn) return `${leader} leads now. With the traffic on, the interruption is measured here.`
  if (failover?.to !== leader)
    return `${leader} leads now. After an election, the interruption is shown here.`
  return `The others elected ${leader}. The client waited for ${duration(failover.durationMs)}: ${failoverCost(failover)}.`
}

export function Tour(props: {
  readonly frame: Frame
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
  useLayoutEffect(() => {
    const element = document.getElementById(step.about)
    element?.toggleAttribute('data-toured', true)
    element?.scrollIntoView({ block: 'nearest' })
    return () => element?.removeAttribute('data-toured')
  }, [step])
  return (
    <aside class="tour card" aria-label="Tour" aria-live="polite">
      <progress aria-label="Progress" max={steps.length} value={index + 1} />
      <h2>{step.title}</h2>
      <p>{step.text(frame)}</p>
      <footer>
        <span class="hint">
          {index + 1} of {steps.length}
        </span>
        <button class="quiet" onClick={onClose}>
          Skip
        </button>
        <button disabled={index === 0} onClick={back}>
          Back
        </button>
        <button class="primary" disabled={isWaiting} onClick={next}>
          {isWaiting ? 'Your turn' : isLast ? 'Done' : 'Next'}
        </button>
      </footer>
    </aside>
  )
}
