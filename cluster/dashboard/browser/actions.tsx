/**
 * The actions available for a process in its current state. Buttons and keyboard shortcuts share this list.
 */
import type { VNode } from 'preact'
import { hasFault } from '../phrases.ts'
import type { DashboardCommand, DisplayedFault, DashboardFrame, TargetAction } from '../protocol.ts'

export type SendCommand = (command: DashboardCommand) => void

interface Choice {
  readonly key: string
  readonly label: string
  readonly action: TargetAction
  readonly isPossible: boolean
}

export function choicesFor(frame: DashboardFrame, target: string): readonly Choice[] {
  const is = (kind: DisplayedFault['kind']) => hasFault(frame, kind, target)
  const isRunning = !is('killed')
  const isResponsive = isRunning && !is('paused')
  const choice = (key: string, label: string, action: TargetAction, isPossible = true): Choice => ({
    key,
    label,
    action,
    isPossible,
  })
  const isOff = frame.faults.some((fault) => fault.kind === 'no-power' && fault.processes.includes(target))
  const common = [
    choice('k', 'Kill', 'kill', isRunning),
    ...(canLosePower(frame, target) ? [choice('o', 'Power off', 'power-off', !isOff)] : []),
    is('paused') ? choice('p', 'Resume', 'resume') : choice('p', 'Pause', 'pause', isRunning),
    isRunning ? choice('r', 'Restart', 'restart') : choice('r', 'Start', 'start'),
  ]
  const isolation = is('isolated')
    ? choice('c', 'Reconnect', 'rejoin', isResponsive)
    : choice('c', 'Isolate', 'isolate', isResponsive)
  if (!frame.members.some(({ name }) => name === target)) return [...common, isolation]
  return [
    ...common,
    is('slow-disk')
      ? choice('s', 'Restore disk', 'heal-disk', isResponsive)
      : choice('s', 'Slow disk', 'slow-disk', isResponsive),
    isolation,
  ]
}

/** A process loses power with its local machine. The simulated nodes that share one kubelet cannot. */
function canLosePower(
  { hasLocalMachines, machines = [], processes }: DashboardFrame,
  target: string,
): boolean {
  const isKubelet = processes.some(({ name, kind }) => name === target && kind === 'kubelet')
  const isOnMachine = hasLocalMachines === true && machines.some((one) => one.processes?.includes(target))
  return isOnMachine || (isKubelet && target !== 'fake')
}

/** A simulated pod can only be killed. The kubelet, not the user, starts a killed pod again. */
export function podChoices(frame: DashboardFrame, target: string, isReal: boolean): readonly Choice[] {
  return choicesFor(frame, target).filter(({ key }) => key === 'k' || (isReal && key !== 'r'))
}

export function ActionBar(props: {
  readonly frame: DashboardFrame
  readonly target: string
  readonly send: SendCommand
  readonly choices?: readonly Choice[]
  readonly showLog?: (name: string) => void
}): VNode {
  const { frame, target, send, showLog, choices = choicesFor(frame, target) } = props
  return (
    <div class="actions" role="group" aria-label={`Actions on ${target}`}>
      <b class="name">{target}</b>
      {choices.map(({ key, label, action, isPossible }) => (
        <button
          key={key}
          class={action === 'kill' || action === 'power-off' ? 'danger' : ''}
          disabled={!isPossible}
          title={action === 'power-off' ? `Power off the machine of ${target}` : `${label} ${target}`}
          onClick={() => send({ action, target })}
        >
          {label}
        </button>
      ))}
      {showLog && (
        <button class="quiet" onClick={() => showLog(target)}>
          Log
        </button>
      )}
    </div>
  )
}
