/** Runs postStart and preStop hooks: exec, httpGet or sleep. */
import type { Container, LifecycleHandler } from '../../lib/api/types.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { httpRequestOf } from '../probes/probe-target.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

/** The longest that timers can wait: 24 days. */
const timeoutMsMax = 2 ** 31 - 1

/** @throws Error if the hook fails, times out or is aborted */
export async function runHook(
  context: WorkerContext,
  options: {
    readonly handler: LifecycleHandler
    readonly container: Container
    readonly containerId: string
    readonly podIP: string
    /** Undefined means no timeout. */
    readonly timeoutMs: number | undefined
    readonly signal: AbortSignal
  },
): Promise<void> {
  const { handler, container, containerId, podIP, signal } = options
  const timeoutMs = options.timeoutMs ?? timeoutMsMax
  const { host, platform } = context
  if (handler.exec !== undefined) {
    const { exitCode, output } = await host.runtime.exec(containerId, handler.exec.command ?? [], {
      timeoutMs,
      signal,
    })
    if (exitCode !== 0)
      throw new Error(
        `command ${JSON.stringify(handler.exec.command ?? [])} exited with ${exitCode}: ${output.trim()}`,
      )
  } else if (handler.httpGet !== undefined) {
    const target = { container, podIP, userAgent: `kube-lifecycle/${context.features.version}` }
    await host.network.get({ ...httpRequestOf(handler.httpGet, target), timeoutMs, signal })
  } else if (handler.sleep !== undefined) {
    await sleep(platform.clock, Math.min(handler.sleep.seconds * 1000, timeoutMs), signal)
  } else {
    throw new Error('a hook needs an exec, httpGet or sleep handler')
  }
}
