/**
 * The states of a pod on its node, and the pure function that steps between them. The pod and its sandbox
 * change independently, because a termination can begin during any operation on the sandbox.
 *
 *     pod       active ──▶ terminating ──▶ finished      A pod whose containers have all completed
 *                  └──────────────────────────▲          finishes without a termination.
 *
 *     sandbox   absent ◀──▶ creating ──▶ present ◀──▶ removing ──▶ absent
 */
import { assert, unreachable } from '../../lib/platform/assert.ts'
import { nextBackoff, quickBackoff } from './backoff.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import { deadlineMsOf, type AttemptFailure, type PodObservation, type Termination } from './pod-model.ts'

type Lifecycle =
  | { readonly kind: 'active' }
  | { readonly kind: 'terminating'; readonly termination: Termination }
  /** All containers have exited, and the sandbox, the volumes and the devices have been released. */
  | { readonly kind: 'finished'; readonly termination: Termination | undefined }

type SandboxState =
  /** `failure` is the failure of the last attempt to create the sandbox. */
  | {
      readonly kind: 'absent' | 'creating'
      readonly failure?: AttemptFailure & { readonly isOfNetwork: boolean }
    }
  | { readonly kind: 'present' | 'removing'; readonly current: PodSandbox }

export interface PodState {
  readonly lifecycle: Lifecycle
  readonly sandbox: SandboxState
}

type SandboxEvent =
  /** The pod worker has begun the planned action of this name. */
  | { readonly kind: 'create-sandbox' | 'remove-sandbox' }
  | { readonly kind: 'created'; readonly sandbox: PodSandbox }
  | { readonly kind: 'not-created'; readonly message: string; readonly isOfNetwork: boolean }
  | { readonly kind: 'removed' }
  /** The operation in flight, if any, has ended without a result. */
  | { readonly kind: 'interrupted' }
  /** The sandbox, if any, can no longer run containers. */
  | { readonly kind: 'died' }

export type PodStateEvent =
  | SandboxEvent
  | ({ readonly kind: 'terminate' } & Omit<Termination, 'startedAtMs'>)
  | { readonly kind: 'released' }

/** `adopted` is the sandbox that an earlier kubelet has left. */
export function newPodState(adopted?: PodSandbox): PodState {
  const sandbox: SandboxState = adopted ? { kind: 'present', current: adopted } : { kind: 'absent' }
  return { lifecycle: { kind: 'active' }, sandbox }
}

/**
 * Returns the state after the event. A termination request is ignored unless it ends earlier than the
 * termination in progress. @throws AssertionFailed if the event cannot happen in this state
 */
export function stepPodState(state: PodState, event: PodStateEvent, nowMs: number): PodState {
  const { termination } = observePodState(state)
  if (event.kind === 'released') return { ...state, lifecycle: { kind: 'finished', termination } }
  if (event.kind !== 'terminate') return { ...state, sandbox: stepSandbox(state.sandbox, event, nowMs) }
  const failure = termination?.failure ?? event.failure
  const next = { graceSeconds: event.graceSeconds, startedAtMs: nowMs, failure }
  if (termination && deadlineMsOf(termination) <= deadlineMsOf(next)) return state
  const kind = state.lifecycle.kind === 'finished' ? 'finished' : 'terminating'
  return { ...state, lifecycle: { kind, termination: next } }
}

/** The state as the plan and the status see it. */
export function observePodState({
  lifecycle,
  sandbox,
}: PodState): Omit<PodObservation, 'containers' | 'work'> {
  const termination = lifecycle.kind === 'active' ? undefined : lifecycle.termination
  const operation = sandbox.kind === 'creating' || sandbox.kind === 'removing' ? sandbox.kind : undefined
  return 'current' in sandbox
    ? { termination, sandbox: sandbox.current, sandboxWork: { operation } }
    : { termination, sandbox: undefined, sandboxWork: { operation, failure: sandbox.failure } }
}

function stepSandbox(state: SandboxState, event: SandboxEvent, nowMs: number): SandboxState {
  const expected = (): string => `a sandbox that is ${state.kind} gets no event "${event.kind}"`
  switch (event.kind) {
    case 'create-sandbox':
      assert(state.kind === 'absent', expected)
      return { ...state, kind: 'creating' }
    case 'created':
      assert(state.kind === 'creating', expected)
      return { kind: 'present', current: event.sandbox }
    case 'not-created': {
      assert(state.kind === 'creating', expected)
      const backoff = nextBackoff(state.failure?.backoff, nowMs, quickBackoff)
      const waiting = { reason: 'ContainerCreating', message: event.message }
      return { kind: 'absent', failure: { atMs: nowMs, backoff, waiting, isOfNetwork: event.isOfNetwork } }
    }
    case 'remove-sandbox':
      assert(state.kind === 'present', expected)
      return { ...state, kind: 'removing' }
    case 'removed':
      assert(state.kind === 'removing', expected)
      return { kind: 'absent' }
    case 'interrupted':
      return 'current' in state ? { ...state, kind: 'present' } : { ...state, kind: 'absent' }
    case 'died':
      return 'current' in state ? { ...state, current: { ...state.current, isReady: false } } : state
    default:
      return unreachable(event)
  }
}
