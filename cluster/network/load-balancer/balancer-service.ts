/**
 * The load balancer of a supervisor, controlled only by messages, so that it can have a thread of its own. It
 * never asks the supervisor for anything, and keeps its last routing while the supervisor is busy.
 */
import { type IdentityFiles, liveIdentity } from '../../../lib/component/live-identity.ts'
import { FaultPort, type FaultPortRequest } from '../../../lib/faults/impairments/fault-port.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Log } from '../../../lib/platform/log.ts'
import { type Address, NetworkError } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { type LoadBalancer, type LoadBalancerConfig, startLoadBalancer } from './load-balancer.ts'
import type { Activity } from './stopped-backend.ts'

export interface Routing {
  /** An apiserver on this host has a `pid`, which is null while it does not run. */
  readonly backends: readonly (Address & { readonly pid?: number | null })[]
  /** The injected faults of the links from the load balancer to the apiservers. */
  readonly links: FaultPortRequest
}

interface Open extends Pick<LoadBalancerConfig, 'listen' | 'alsoListen' | 'preferredHost'> {
  readonly kind: 'open'
  readonly identity: IdentityFiles
  readonly routing: Routing
}

export type BalancerRequest =
  | Open
  | { readonly kind: 'route'; readonly routing: Routing }
  /** Waits for the next warning, or for `close`. */
  | { readonly kind: 'await-warning' }
  /** The load balancer can be opened again afterwards. */
  | { readonly kind: 'close' }

export interface BalancerReply {
  readonly isPortInUse?: boolean
  readonly warning?: string
}

export type BalancerService = (request: BalancerRequest) => Promise<BalancerReply>

interface BalancerPlatform
  extends Pick<Platform, 'clock' | 'disk' | 'files' | 'log' | 'metrics' | 'network'> {
  readonly processes: Pick<Platform['processes'], 'find'>
}

/** By the state that ps(1) prints. A wait for the disk is `D` on Linux and `U` on macOS. */
const activityByState: Readonly<Record<string, Activity>> = { R: 'busy', D: 'blocked', U: 'blocked' }

/**
 * The service keeps one warning for `await-warning`. Further warnings are dropped until that one has been
 * collected.
 */
export function createBalancerService(host: BalancerPlatform): BalancerService {
  let warned = Promise.withResolvers<BalancerReply>()
  const log: Log = {
    ...host.log,
    warn: (message, { error } = {}) =>
      warned.resolve({ warning: error ? `${message}: ${messageOf(error)}` : message }),
  }
  const faultPort = new FaultPort(host)
  const platform = { ...host, log, network: faultPort.platform.network }
  let backends: Routing['backends'] = []
  let balancer: LoadBalancer | undefined
  const route = (routing: Routing): void => {
    backends = routing.backends
    faultPort.actions.get('impair')?.(routing.links)
    balancer?.setBackends(backends)
  }
  const activityOf = (address: Address): Activity | undefined => {
    const pid = backends.find((one) => one.host === address.host && one.port === address.port)?.pid
    if (pid === undefined) return undefined
    return activityByState[(pid !== null && host.processes.find(pid)?.state) || ''] ?? 'idle'
  }
  const open = async ({ identity, routing, ...config }: Open): Promise<BalancerReply> => {
    warned = Promise.withResolvers()
    route(routing)
    try {
      const tls = liveIdentity(platform, identity)
      balancer = await startLoadBalancer(platform, { ...config, backends, tls, activityOf })
      return {}
    } catch (error) {
      if (error instanceof NetworkError && error.code === 'EADDRINUSE') return { isPortInUse: true }
      throw error
    }
  }
  return async (request) => {
    switch (request.kind) {
      case 'open':
        return open(request)
      case 'route':
        route(request.routing)
        return {}
      case 'await-warning':
        return balancer ? warned.promise.finally(() => (warned = Promise.withResolvers())) : {}
      case 'close': {
        const closed = balancer?.close()
        balancer = undefined
        warned.resolve({})
        await closed
        return {}
      }
    }
  }
}
