/**
 * The binding cycle: permit, preBind, bind and postBind. It runs asynchronously for many pods at once. The
 * pod stays assumed on its node throughout, which reserves its resources.
 *
 * A failed bind may still have succeeded (a lost response), or another scheduler or a deposed leader may have
 * bound the pod. After a failure, the pod is therefore read from the apiserver:
 *
 *   bind ──ok──▶ bound
 *     └─error─▶ get ──┬─ our node, same uid ──────▶ bound
 *                     ├─ another node ────────────▶ bound elsewhere: forget, and do not retry
 *                     ├─ deleted, or another uid ─▶ gone: forget
 *                     ├─ no node ─────────────────▶ failed: forget and requeue
 *                     └─ no response ─────────────▶ get again; the pod stays assumed
 *
 * If a bind fails with a network error and the pod is still unbound, it is retried once without delay, to
 * avoid the queue's backoff.
 *
 * The apiserver rejects a second binding. If the first request arrives after the get, one of the two binds
 * fails with a Conflict, so a pod is never bound twice.
 */
import { isNotFound } from '../lib/api/meta/status.ts'
import { asError } from '../lib/platform/assert.ts'
import { type Clock, sleep } from '../lib/platform/clock.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { Backoff, backoffs } from '../lib/platform/timeouts/liveness.ts'
import { NetworkError } from '../lib/platform/network.ts'
import type { PodInfo } from './cache/pod-info.ts'
import type { Extenders } from './extenders/extenders.ts'
import type { CycleState } from './framework/cycle-state.ts'
import type { Framework } from './framework/framework.ts'
import type { SchedulingRejection } from './framework/rejection.ts'
import type { SchedulerApi } from './scheduler-api.ts'

export type BindingOutcome =
  | { readonly kind: 'bound' }
  | { readonly kind: 'bound-elsewhere'; readonly nodeName: string }
  | { readonly kind: 'gone' }
  | { readonly kind: 'rejected'; readonly rejection: SchedulingRejection }
  | { readonly kind: 'failed'; readonly error: Error }

export interface BindingAttempt {
  readonly framework: Framework
  readonly extenders: Extenders
  readonly state: CycleState
  /** Has `nodeName` set. */
  readonly pod: PodInfo
  readonly nodeName: string
  readonly api: SchedulerApi
  readonly clock: Clock
}

/** @throws only the signal's reason, in which case the outcome is unknown */
export async function bindPod(binding: BindingAttempt, signal: AbortSignal): Promise<BindingOutcome> {
  const { framework, state, pod, nodeName } = binding
  try {
    const rejection =
      (await framework.permit(state, pod, nodeName, signal)) ??
      (await framework.preBind(state, pod, nodeName, signal))
    if (rejection) return { kind: 'rejected', rejection }
  } catch (error) {
    signal.throwIfAborted()
    return { kind: 'failed', error: asError(error) }
  }
  const outcome = await bind(binding, signal)
  if (outcome.kind !== 'bound') return outcome
  framework.postBind(state, pod, nodeName)
  return { kind: 'bound' }
}

async function bind(
  binding: BindingAttempt,
  signal: AbortSignal,
  isRepeated = false,
): Promise<BindingOutcome> {
  const { framework, state, pod, nodeName } = binding
  const binder = binding.extenders.binderOf(pod)
  try {
    await (binder ? binder.bind(pod, nodeName, signal) : framework.bind(state, pod, nodeName, signal))
    return { kind: 'bound' }
  } catch (error) {
    signal.throwIfAborted()
    const outcome = await readBindOutcome(binding, asError(error), signal)
    const wasLost = outcome.kind === 'failed' && !binder && error instanceof NetworkError
    return wasLost && !isRepeated ? await bind(binding, signal, true) : outcome
  }
}

async function readBindOutcome(
  binding: BindingAttempt,
  bindError: Error,
  signal: AbortSignal,
): Promise<BindingOutcome> {
  const { api, pod, nodeName, clock } = binding
  const backoff = new Backoff(backoffs.reconnect)
  if (isNotFound(bindError)) return { kind: 'gone' }
  for (;;) {
    try {
      const current = await api.get(pod, signal)
      sometimes('scheduler: a pod is replaced while it is being bound', current.metadata.uid !== pod.uid)
      if (current.metadata.uid !== pod.uid) return { kind: 'gone' }
      const found = current.spec.nodeName ?? ''
      sometimes('scheduler: a binding succeeded although its response was lost', found === nodeName)
      if (found === nodeName) return { kind: 'bound' }
      if (found !== '') return { kind: 'bound-elsewhere', nodeName: found }
      sometimes('scheduler: a binding fails and the pod is requeued')
      return { kind: 'failed', error: bindError }
    } catch (error) {
      signal.throwIfAborted()
      if (isNotFound(error)) return { kind: 'gone' }
      sometimes('scheduler: the outcome of a binding stays unknown')
      await sleep(clock, backoff.nextMs(), signal)
    }
  }
}
