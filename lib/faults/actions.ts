/**
 * The commands, the dashboard and the library begin and end a fault in separate requests, so they cannot keep
 * an `Undo`. They send these actions, whose names are part of the control port's protocol.
 */
import type { UntimedFault } from './fault.ts'
import type { Undo } from './target.ts'

/** Each action that begins a fault, with the action that ends it. */
export const undoActions = {
  kill: 'start',
  pause: 'resume',
  cut: 'heal',
  'power-off': 'start',
  'power-cut': 'start',
} as const

export type FaultAction = keyof typeof undoActions
/** `reconnect` ends only a `cut`, whereas `heal` also ends the target's partitions and impairments. */
export type ProcessAction = FaultAction | (typeof undoActions)[FaultAction] | 'reconnect'

export const actions = [
  ...new Set(Object.entries(undoActions).flat()),
  'reconnect',
] as readonly ProcessAction[] // unsafe: a literal

/** `cut` is the released spelling of `isolate`. */
export const effectsOfActions = {
  kill: { kind: 'kill' },
  pause: { kind: 'pause' },
  cut: { kind: 'isolate', direction: 'both' },
  'power-off': { kind: 'power-off' },
  'power-cut': { kind: 'power-cut' },
} as const

export function isFaultAction(action: string): action is FaultAction {
  return action in undoActions
}

export interface FaultActor {
  act(action: ProcessAction, process: string): Promise<unknown>
}

/** Undefined if no action has the fault's effect. */
export function injectByAction(actor: FaultActor, fault: UntimedFault): Promise<Undo> | undefined {
  const action = actionOf(fault)
  const undo = (begun: FaultAction) => async () => {
    await actor.act(undoActions[begun], fault.target)
  }
  return action && actor.act(action, fault.target).then(() => undo(action))
}

function actionOf(fault: UntimedFault): FaultAction | undefined {
  if (fault.kind === 'kill' || fault.kind === 'pause' || fault.kind === 'power-off') return fault.kind
  return fault.kind === 'isolate' && fault.direction === 'both' ? 'cut' : undefined
}
