/**
 * The cluster's only load balancer. It runs in the supervisor's process, so kubectl's address stays open
 * while any supervised process is killed, paused or restarted.
 */
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { isWorker, portOf, processesOfKind } from '../definition/cluster-file.ts'
import { portBlockSize } from '../definition/cluster-plan.ts'
import { controlPlaneOf } from '../definition/machine-list.ts'
import { holderOf, portInUse } from '../host/ports.ts'
import type { BalancerService, Routing } from '../network/load-balancer/balancer-service.ts'
import { identityFilesOf, supervisorIdentityName } from '../state/pki/identities.ts'
import type { Supervisor } from './supervisor.ts'

interface EndpointOwner {
  readonly platform: Platform
  readonly dir: string
  readonly supervisor: Supervisor
  readonly note: (note: string) => void
}

const loopback = '127.0.0.1'

/** If `balancer` fails later, the supervisor exits, and its watchdog replaces it. @throws CliError */
export async function openApiEndpoint(
  { platform, dir, supervisor, note }: EndpointOwner,
  balancer: BalancerService,
): Promise<Component> {
  const { cluster } = supervisor
  const { basePort: port, machine, network } = cluster
  const hosts = [
    // The bridge of a rootless cluster is in another network namespace, and forwards to the loopback.
    ...(network && !cluster.runtime.rootless ? [network.bridgeAddress] : []),
    ...(network && machine && !isWorker(cluster) ? [machine.address] : []),
  ]
  const { isPortInUse } = await balancer({
    kind: 'open',
    listen: { host: loopback, port },
    alsoListen: hosts.map((host) => ({ host, port })),
    preferredHost: loopback,
    identity: identityFilesOf(dir, isWorker(cluster) ? supervisorIdentityName(cluster) : 'front'),
    routing: routingOf(supervisor),
  })
  if (isPortInUse) {
    const holder = await holderOf(platform.processes, port)
    throw portInUse({ name: 'the API endpoint', port, holder }, port + portBlockSize)
  }
  const fatal = (error: Error): void => platform.fatal(error)
  const relayed = relayWarnings(balancer, note).catch(fatal)
  const reroute = () => balancer({ kind: 'route', routing: routingOf(supervisor) }).catch(fatal)
  const unsubscribe = supervisor.onRoutingChange(reroute)
  await reroute()
  return {
    close: async () => {
      unsubscribe()
      await Promise.all([balancer({ kind: 'close' }), relayed])
    },
  }
}

async function relayWarnings(balancer: BalancerService, note: EndpointOwner['note']): Promise<void> {
  for (;;) {
    const { warning } = await balancer({ kind: 'await-warning' })
    if (warning === undefined) return
    note(warning)
  }
}

function routingOf(supervisor: Supervisor): Routing {
  const { cluster, faultDriver } = supervisor
  const views = supervisor.views()
  const local = processesOfKind(cluster, 'apiserver').map((spec) => ({
    host: spec.host,
    port: portOf(spec, 'secure'),
    pid: views.find(({ name }) => name === spec.name)?.pid ?? null,
  }))
  const remote = controlPlaneOf(cluster)
    .filter(({ number }) => number !== cluster.machine?.number)
    .map(({ address }) => ({ host: address, port: cluster.basePort + 1 }))
  return { backends: [...local, ...remote], links: faultDriver.balancerLinks }
}
