/**
 * Clients that behave like client-go behind the supervisor's load balancer. Each stays with one apiserver
 * until the load balancer closes its connection. The health checks and the choice of an apiserver are the
 * load balancer's own code. Only the copying of bytes is left out, because simulated HTTP is no byte stream.
 */
import { adminIdentity, apiserverUrl } from '../../../../cluster/library/simulated/components.ts'
import { AdaptiveTimeout } from '../../../../cluster/network/load-balancer/adaptive-timeout.ts'
import { BalancedServer, BackendPool } from '../../../../cluster/network/load-balancer/backend-pool.ts'
import { watchBackend } from '../../../../cluster/network/load-balancer/backend-watch.ts'
import { httpProbeClient, type ProbeClient } from '../../../../lib/faults/progress/probe-client.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { withAnySignal } from '../../../../lib/platform/async/signals.ts'
import { TaskGroup } from '../../../../lib/platform/async/tasks.ts'
import type { Component, Platform } from '../../../../lib/platform/platform.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { deadlinesMs } from '../../../../lib/platform/timeouts/liveness.ts'
import type { Simulation } from '../../run/simulation.ts'
import { Slot } from '../../run/slot.ts'
import { planeNames } from '../../scenarios/scenario.ts'

interface Connection {
  readonly backend: BalancedServer
  readonly client: ProbeClient
  readonly closed: AbortController
}

/** Starts the health checks, and returns a function that creates a client. */
export function startSimBalancer(simulation: Simulation): () => ProbeClient {
  const { world, slots } = simulation
  const pool = new BackendPool()
  pool.backends = planeNames.apiservers.map(
    (host) => new BalancedServer({ host, port: Number(new URL(apiserverUrl(host)).port) }),
  )
  let host: Platform | undefined
  const start = async ({ platform }: SimProcess): Promise<Component> => {
    host = platform
    const tasks = new TaskGroup((error) => platform.fatal(error))
    const shared = {
      pool,
      timeout: new AdaptiveTimeout(),
      newClient: () =>
        platform.network.httpClient({ tls: adminIdentity, connectTimeoutMs: deadlinesMs.request }),
      hasClients: () => true,
      activity: () => 'idle' as const,
    }
    for (const backend of pool.backends)
      tasks.run(backend.name, (signal) => watchBackend(platform, { ...shared, backend }, signal))
    return tasks
  }
  // The fault `isolate` cuts a process's links to all slots, so the load balancer needs a slot to be cut off
  // too.
  const slot = new Slot(world, { name: 'front', start, isExpected: () => false })
  slots.set(slot.name, slot)
  slot.start()
  return () => balancedClient(defined(host, 'the load balancer'), pool)
}

function balancedClient({ clock, network }: Platform, pool: BackendPool): ProbeClient {
  let connection: Connection | undefined
  const close = (): void => {
    connection?.backend.connections.delete(close)
    connection?.client.close()
    connection?.closed.abort(new Error('the connection was closed'))
    connection = undefined
  }
  const use = (): Connection => {
    const backend = connection?.backend ?? defined(pool.candidates()[0], 'an apiserver')
    const url = `https://${backend.name}`
    connection ??= {
      backend,
      client: httpProbeClient(network, url, adminIdentity),
      closed: new AbortController(),
    }
    backend.connections.add(close)
    backend.lastRequestMs = clock.monotonicMs()
    return connection
  }
  return {
    send: async (request) => {
      const { backend, client } = use()
      const response = await client.send(request)
      backend.lastDataMs = clock.monotonicMs()
      return response
    },
    watch: (from, onObject, signal) => {
      const { client, closed } = use()
      return withAnySignal([signal, closed.signal], (either) => client.watch(from, onObject, either))
    },
    close,
  }
}
