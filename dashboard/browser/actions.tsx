/** What can be done to a process in its present state. Buttons and keys come from the same list. */
import type { VNode } from 'preact'
import { hasFault } from '../phrases.ts'
import type { Command, Fault, Frame, TargetAction } from '../protocol.ts'

export type Send = (command: Command) => void

interface Choice {
  readonly key: string
  readonly label: string
  readonly action: TargetAction
  readonly isPossible: boolean
}

export function choicesFor(frame: Frame, target: string): readonly Choice[] {
  const is = (kind: Fault['kind']) => hasFault(frame, kind, target)
  const runs = !is('killed')
  const answers = runs && !is('paused')
  const choice = (key: string, label: string, action: TargetAction, isPossible = true): Choice => ({
    key,
    label,
    action,
    isPossible,
  })
  const ofAll = [
    choice('k', 'Kill', 'kill', runs),
    is('paused') ? choice('p', 'Resume', 'resume') : choice('p', 'Pause', 'pause', runs),
    runs ? choice('r', 'Restart', 'restart') : choice('r', 'Start', 'start'),
  ]
  if (!frame.members.some(({ name }) => name === target)) return ofAll
  return [
    ...ofAll,
    is('slow-disk')
      ? choice('s', 'Fast disk', 'heal-disk', answers)
      : choice('s', 'Slow disk', 'slow-disk', answers),
    is('isolated') ? choice('c', 'Reconnect', 'rejoin', answers) : choice('c', 'Cut off', 'isolate', answers),
  ]
}

export function ActionBar(props: {
  readonly frame: Frame
  readonly target: string
  readonly send: Send
  readonly showLog: (name: string) => void
}): VNode {
  const { frame, target, send } = props
  return (
    <div class="actions" role="group" aria-label={`Actions on ${target}`}>
      <b class="name">{target}</b>
      {choicesFor(frame, target).map(({ key, label, action, isPossible }) => (
        <button
          key={key}
          class={action === 'kill' ? 'danger' : ''}
          disabled={!isPossible}
          title={`${label} ${target}`}
          onClick={() => send({ action, target })}
        >
          {label}
        </button>
      ))}
      <button class="quiet" onClick={() => props.showLog(target)}>
        Log
      </button>
    </div>
  )
}
