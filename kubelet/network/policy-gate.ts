/**
 * Holds back the first container of a sandbox until the node's proxy enforces the pod's NetworkPolicies. The
 * kubelet watches the policies itself, so a pod that none selects needs no proxy, and a policy that a stopped
 * proxy has never seen still counts. The other end is `proxy/policy-port.ts`.
 *
 * Source: "Pod lifecycle" in Kubernetes' documentation of NetworkPolicies.
 */
import { selectingPolicies } from '../../api/networking/selecting-policies.ts'
import { messageOf } from '../../platform/assert.ts'
import { sleep, withDeadline } from '../../platform/clock.ts'
import { readText } from '../../platform/http-text.ts'
import { type Address, formatAddress } from '../../platform/network.ts'
import { referenceTo } from '../pod-events.ts'
import type { Pod } from '../pod.ts'
import type { WorkerContext } from '../worker-context.ts'
import type { Sandbox } from './pod-network.ts'

const pollMs = { min: 10, max: 1_000 }
const warnAfterMs = 5_000
const requestTimeoutMs = 5_000

/**
 * `pod` returns the latest version, whose labels may change meanwhile. False if `signal` has ended the wait.
 */
export async function awaitPolicies(
  context: WorkerContext,
  { pod, sandbox }: { readonly pod: () => Pod; readonly sandbox: Sandbox },
  signal: AbortSignal,
): Promise<boolean> {
  const { config, events, host, platform } = context
  const address = config.networkPolicyAddress
  // Before the first list only static pods start, and they must not depend on the API.
  if (address === undefined || sandbox.ip === '' || !context.mayStart()) return true
  const startMs = platform.clock.monotonicMs()
  let hasWarned = false
  while (!signal.aborted) {
    const policies = context.networkPolicies()
    const wanted = policies && selectingPolicies(policies, pod().metadata)
    if (wanted === '') return true
    const records = await host.runtime.list(sandbox.podUid)
    if (records.some(({ sandboxId }) => sandboxId === sandbox.id)) return true
    const obstacle = await askProxy(context, { address, ip: sandbox.ip, wanted }, signal).catch(messageOf)
    if (obstacle === undefined) return true
    const waitedMs = platform.clock.monotonicMs() - startMs
    if (waitedMs > warnAfterMs && !hasWarned) {
      hasWarned = true
      const message = `Waiting for the proxy of node ${config.nodeName} to enforce the pod's NetworkPolicies: ${obstacle}`
      events.eventFor(referenceTo(pod()), 'Warning', 'NetworkNotReady', message)
    }
    const delayMs = Math.min(pollMs.min + Math.round(waitedMs / 4), pollMs.max)
    await sleep(platform.clock, delayMs, signal).catch(() => {}) // the loop ends on an abort
  }
  return false
}

/**
 * Returns why the pod must wait. If the kubelet cannot list the policies, the proxy's view of them decides.
 */
async function askProxy(
  { platform: { clock, network } }: WorkerContext,
  {
    address,
    ip,
    wanted,
  }: { readonly address: Address; readonly ip: string; readonly wanted: string | undefined },
  outer: AbortSignal,
): Promise<string | undefined> {
  const client = network.httpClient({ connectTimeoutMs: requestTimeoutMs })
  const ask = async (signal: AbortSignal): Promise<string | undefined> => {
    const { status, body } = await client.request({
      method: 'GET',
      url: `http://${formatAddress(address)}/${ip}`,
      signal,
    })
    const enforced = await readText(body)
    // A proxy that programs no rules leaves the policies to another program.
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
