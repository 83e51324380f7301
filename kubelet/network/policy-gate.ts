/**
 * Holds back the first container of a sandbox until the node's proxy enforces the pod's NetworkPolicies. The
 * kubelet watches the policies itself, so a pod that none selects needs no proxy, and a policy that a stopped
 * proxy has never seen still counts. The other end is `addons/proxy/policy-port.ts`.
 *
 * Pods and policies arrive through different watches, so a pod can overtake an older policy. The cache of
 * policies must therefore catch up once after the pod has arrived.
 *
 * Source: "Pod lifecycle" in Kubernetes' documentation of NetworkPolicies.
 */
import { ApiError } from '../../lib/api/meta/status.ts'
import { selectingPolicies } from '../../lib/api/networking/selecting-policies.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { readText } from '../../lib/platform/connections/http-text.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { type Address, formatAddress } from '../../lib/platform/network.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import { podReferenceTo } from '../pods/pod-events.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { isStaticPod } from '../static/local-pod.ts'
import type { NodePolicies, WorkerContext } from '../pods/worker-context.ts'
import type { PodSandbox } from './pod-network.ts'

const pollMs = { min: 10, max: 1_000 }
const warnAfterMs = 5_000
const requestTimeoutMs = 5_000

/** The gate of one pod. */
export class PolicyGate {
  readonly #context: WorkerContext
  readonly #pod: () => KubeletPod
  readonly #signal: AbortSignal
  /** The latest attempt to update the cache of policies. It resolves with its error, if any. */
  #update: Promise<unknown> | undefined
  #obstacle: string | undefined

  /** `pod` returns the latest version, whose labels may change during a wait. */
  constructor(context: WorkerContext, pod: () => KubeletPod, signal: AbortSignal) {
    this.#context = context
    this.#pod = pod
    this.#signal = signal
  }

  /** Why the pod is waiting for its NetworkPolicies. Set only after it has waited for a few seconds. */
  get obstacle(): string | undefined {
    return this.#obstacle
  }

  /**
   * Starts to bring the cache of policies up to date. Call this before creating each sandbox, so that the two
   * run concurrently and the update does not delay the pod.
   */
  prepare(): void {
    const policies = this.#policies()
    this.#update = policies && this.#updateCache(policies)
  }

  /** Waits until the pod's policies are enforced. Returns false if `signal` has ended the wait. */
  async pass(sandbox: PodSandbox, signal: AbortSignal): Promise<boolean> {
    const { events, platform } = this.#context
    const policies = this.#policies()
    if (policies === undefined) return true
    const startMs = platform.clock.monotonicMs()
    try {
      while (!signal.aborted) {
        const obstacle = await this.#findObstacle(policies, sandbox, signal)
        if (obstacle === undefined || signal.aborted) break
        const waitedMs = platform.clock.monotonicMs() - startMs
        if (waitedMs > warnAfterMs) {
          if (!this.#obstacle)
            events.eventFor(podReferenceTo(this.#pod()), 'Warning', 'NetworkNotReady', obstacle)
          this.#obstacle = obstacle
        }
        const delayMs = Math.min(pollMs.min + Math.round(waitedMs / 4), pollMs.max)
        await sleep(platform.clock, delayMs, signal).catch(() => {}) // the loop ends on an abort
      }
      return !signal.aborted
    } finally {
      this.#obstacle = undefined
    }
  }

  /**
   * Returns undefined if the pod need not wait for policies. That includes pods on the host network, and the
   * static pods that start before the first pod list and must not depend on the API.
   */
  #policies(): NodePolicies | undefined {
    const { mayStart, networkPolicies } = this.#context
    return mayStart() && !this.#pod().spec.hostNetwork ? networkPolicies : undefined
  }

  async #findObstacle(
    policies: NodePolicies,
    sandbox: PodSandbox,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { config, host } = this.#context
    const records = await host.runtime.list(sandbox.podUid)
    if (records.some(({ sandboxId }) => sandboxId === sandbox.id)) return undefined
    const failure = await this.#awaitUpdate(policies, signal)
    // The apiservers of release 0.6.0 do not let a kubelet read policies.
    const isForbidden = failure instanceof ApiError && failure.code === 403
    const needsApi = records.length === 0 && !isStaticPod(this.#pod())
    if (failure !== undefined && needsApi && !isForbidden)
      return `Waiting for the API to confirm the pod's NetworkPolicies: ${messageOf(failure)}`
    const { informer, proxy } = policies
    const isKnown = informer.hasSynced() && !isForbidden
    const wanted = isKnown ? selectingPolicies(informer.stale.list(), this.#pod().metadata) : undefined
    if (wanted === '') return undefined
    const question = { proxy, ip: sandbox.ip, wanted, mustCatchUp: needsApi && !isKnown }
    const cause = await askProxy(this.#context, question, signal).catch(messageOf)
    if (cause === undefined) return undefined
    return `Waiting for the proxy of node ${config.nodeName} to enforce the pod's NetworkPolicies: ${cause}`
  }

  /**
   * Waits for the cache of policies to catch up, and resolves with the error if that fails or times out.
   * After a timeout, the update continues in the background.
   */
  #awaitUpdate(policies: NodePolicies, parent: AbortSignal): Promise<unknown> {
    const update = (this.#update ??= this.#updateCache(policies))
    const clock = stretched(this.#context.platform.clock)
    const limit = { clock, timeoutMs: deadlinesMs.stall, attempted: 'watching them', parent }
    return withDeadline(limit, (signal) => untilAborted(update, signal)).catch((error: unknown) => error)
  }

  async #updateCache({ informer }: NodePolicies): Promise<unknown> {
    const countBefore = informer.orEmpty.list().length
    try {
      const current = await informer.current(this.#signal)
      sometimes('kubelet: a pod arrives before an older NetworkPolicy', current.list().length > countBefore)
      return undefined
    } catch (error) {
      this.#update = undefined
      return error
    }
  }
}

interface Question {
  readonly proxy: Address
  readonly ip: string
  /** Undefined if the kubelet cannot read the policies. The proxy's view of them then decides. */
  readonly wanted: string | undefined
  readonly mustCatchUp: boolean
}

/**
 * Asks the proxy whether it enforces the pod's policies. Returns the reason why the pod must wait, if any.
 */
async function askProxy(
  { platform: { clock, network } }: WorkerContext,
  { proxy, ip, wanted, mustCatchUp }: Question,
  outer: AbortSignal,
): Promise<string | undefined> {
  const client = network.httpClient({ connectTimeoutMs: requestTimeoutMs })
  const ask = async (signal: AbortSignal): Promise<string | undefined> => {
    const { status, body } = await client.request({
      method: 'GET',
      url: `http://${formatAddress(proxy)}/${ip}`,
      headers: mustCatchUp ? { 'cache-control': 'no-cache' } : {},
      signal,
    })
    const enforced = await readText(body)
    // Status 501 means that the proxy programs no rules, and leaves the policies to another program.
    const isDone = status === 501 || (status === 200 && enforced === (wanted ?? enforced))
    return isDone ? undefined : 'it has not written their rules'
  }
  try {
    return await withDeadline(
      { clock, timeoutMs: requestTimeoutMs, attempted: 'asking it', parent: outer },
      ask,
    )
  } finally {
    client.close()
  }
}
