/**
 * Finds the nodes that have stopped responding, long before the API drops their pods from the endpoints. A
 * node is probed only while someone asks about it, and only its kernel has to answer.
 */
import { NetworkError } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import type { PublishedEndpoint } from './published-ports.ts'

export const probePeriodMs = 1_000
/** A probe has two attempts, because the first may time out merely because this process had no CPU. */
const timeoutsMs = [500, 1_000]
/**
 * Nothing listens on this port, so the node's kernel refuses the probe at once. On the port of a frozen
 * process, the queue of connections would fill up, and the node would seem silent.
 */
const discardPort = 9
/**
 * A node that answers again may have rebooted. Its kubelet needs this long to report which pods it has lost.
 */
const recoveryMs = 30_000

type Health = 'up' | 'recovering' | 'silent'

export class SilentNodes {
  readonly #platform: Pick<Platform, 'clock' | 'network'>
  readonly #tasks: TaskGroup
  readonly #onChange: () => void
  readonly #nodes = new Map<string, { health: Health; dueMs: number; recoveredMs: number }>()

  constructor(platform: Pick<Platform, 'clock' | 'network'>, tasks: TaskGroup, onChange: () => void) {
    this.#platform = platform
    this.#tasks = tasks
    this.#onChange = onChange
  }

  /**
   * Leaves out the endpoints on silent nodes. If all nodes are silent, the fault is more likely on this host,
   * and all endpoints are returned.
   */
  reachable(endpoints: readonly PublishedEndpoint[]): readonly PublishedEndpoint[] {
    return this.#without('silent', endpoints)
  }

  /** Like `reachable`, but also leaves out the nodes that were silent recently. Use it for new flows. */
  preferred(endpoints: readonly PublishedEndpoint[]): readonly PublishedEndpoint[] {
    return this.#without('recovering', this.reachable(endpoints))
  }

  #without(health: Health, endpoints: readonly PublishedEndpoint[]): readonly PublishedEndpoint[] {
    if (endpoints.every(({ node }) => node === endpoints[0]?.node)) return endpoints
    const found = endpoints.filter(({ node }) => node === undefined || this.#healthOf(node) !== health)
    return found.length > 0 ? found : endpoints
  }

  #healthOf(host: string): Health {
    const nowMs = this.#platform.clock.monotonicMs()
    const state = this.#nodes.get(host) ?? { health: 'up', dueMs: nowMs, recoveredMs: nowMs }
    if (nowMs < state.dueMs) return state.health
    state.dueMs = Number.POSITIVE_INFINITY
    this.#nodes.set(host, state)
    this.#tasks.run('probe', async (signal) => {
      const before = state.health
      const responds = await this.#responds(host, signal)
      if (!responds) state.recoveredMs = nowMs + recoveryMs
      state.health = responds ? (nowMs < state.recoveredMs ? 'recovering' : 'up') : 'silent'
      // The next probe is due after half a period, so that a caller who asks once per period causes a probe
      // each time.
      state.dueMs = nowMs + probePeriodMs / 2
      if (state.health !== before) this.#onChange()
    })
    return state.health
  }

  async #responds(host: string, signal: AbortSignal): Promise<boolean> {
    for (const timeoutMs of timeoutsMs) {
      try {
        const connection = await this.#platform.network.dialBytes({
          address: { host, port: discardPort },
          timeoutMs,
          signal,
        })
        connection.cancel()
        return true
      } catch (error) {
        signal.throwIfAborted()
        if (error instanceof NetworkError && error.code === 'ECONNREFUSED') return true
      }
    }
    return false
  }
}
