/**
 * The part of the backend that `inproc` and `sim` share. Every promise returned to the test passes through
 * `track`, so that it settles even if the simulation stops.
 */
import type { ComponentClient } from '../../lib/client/index.ts'
import { applyAction, beginPartition } from '../../lib/faults/active/commands.ts'
import { parseTarget } from '../../lib/faults/active/fault-target.ts'
import { injectorOf, scheduledIn } from '../../lib/faults/active/injector.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { StoreClient } from '../../store/client/index.ts'
import type { ClusterBackend } from './backend.ts'
import type { MemoryCluster } from './memory-cluster.ts'

type Track = <T>(call: Promise<T>) => Promise<T>

export function memoryBackend(
  cluster: MemoryCluster,
  track: Track,
): Omit<ClusterBackend, 'kubeconfig' | 'kubeconfigPath' | 'close'> {
  const { clock } = cluster.platform
  let store: StoreClient | undefined
  // A fault takes no virtual time, unless the API must be asked for a pod's UID.
  const trackLookups = <T>(names: readonly string[], call: Promise<T>) =>
    names.some((name) => parseTarget(name).kind === 'pod') ? track(call) : call
  return {
    client: trackedClient(cluster.client, track),
    clock,
    platform: cluster.platform,
    send: (call) => cluster.send(call),
    store: () => (store ??= cluster.openStore(cluster.platform)),
    track,
    adopt: (client) => trackedClient(client, track),
    status: async () => cluster.status(),
    act: (action, names) => trackLookups(names, applyAction(cluster.faults, action, names)),
    partition: (groups) => trackLookups(groups.flat(), beginPartition(cluster.faults, groups)),
    inject: injectorOf(clock, scheduledIn(cluster.faults)),
    heal: () => cluster.faults.end(() => true),
    sleep: (durationMs) => track(sleep(clock, durationMs)),
  }
}

function trackedClient(client: ComponentClient, track: Track): ComponentClient {
  /** Wraps a plain object so that the promises returned by its methods are tracked. */
  const tracked = <T extends object>(functions: T): T =>
    new Proxy(functions, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name)
        if (typeof value !== 'function') return value
        return (...args: unknown[]): unknown => {
          const result: unknown = Reflect.apply(value, target, args)
          return result instanceof Promise ? track(result) : result
        }
      },
    })
  return tracked<ComponentClient>({
    ...client,
    resource: (resource, namespace) => {
      const verbs = client.resource(resource, namespace)
      return tracked<typeof verbs>({
        ...verbs,
        watch: async (options) => tracked(await verbs.watch(options)),
      })
    },
    raw: async (request) => {
      const response = await client.raw(request)
      return { ...response, body: tracked(response.body) }
    },
  })
}

/** Pending calls into a simulation, which may stop before they complete. */
export class PendingCalls {
  readonly #rejections = new Set<(reason: unknown) => void>()
  #end: { readonly reason: unknown } | undefined

  get count(): number {
    return this.#rejections.size
  }

  get hasEnded(): boolean {
    return this.#end !== undefined
  }

  track<T>(call: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#end) reject(this.#end.reason)
      else this.#rejections.add(reject)
      call.finally(() => this.#rejections.delete(reject)).then(resolve, reject)
    })
  }

  /** Rejects all pending and future calls. */
  end(reason: unknown): void {
    this.#end ??= { reason }
    for (const reject of this.#rejections) reject(reason)
    this.#rejections.clear()
  }
}
