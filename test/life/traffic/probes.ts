/** Lists every way into the pods that run, for each client. Pure. */
import type { Service } from '../../../lib/api/persisted.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { PodRun } from './model.ts'
import type { TrafficProbe } from './records.ts'
import { workloadHostPorts, podPorts, probedProtocols } from './workload.ts'

export interface TrafficLayout {
  readonly pods: readonly PodRun[]
  /** Those of type LoadBalancer. */
  readonly services: readonly Service[]
  readonly addressesOf: (node: string) => readonly string[]
  readonly isRootless: boolean
}

/** `hosts` has an address for IPv4, and may have one for IPv6. `port` may differ by protocol. */
type Path = Omit<TrafficProbe, 'id' | 'host' | 'port' | 'family' | 'protocol' | 'flow'> & {
  readonly hosts: readonly string[]
  readonly port: number | readonly number[]
}

const headlessName = 'headless.default.svc.cluster.local.'

export function probesOf(layout: TrafficLayout): readonly TrafficProbe[] {
  const agents = layout.pods.filter((pod) => pod.app === 'agent')
  const servers = layout.pods.filter((pod) => pod.app === 'server')
  const direct = (client: PodRun, pod: PodRun | undefined, port: number): readonly Path[] => {
    if (pod === undefined || pod === client) return []
    const common = { client: client.id, via: client.node, isForbidden: port !== podPorts.open }
    return [{ ...common, way: 'pod address', hosts: pod.addresses, port, scope: { id: pod.id } }]
  }
  const paths: readonly Path[] = [
    ...layout.services.flatMap((service) => pathsOf(layout, service, agents)),
    ...agents.flatMap((agent, index): readonly Path[] => [
      ...direct(agent, servers[index % servers.length], podPorts.open),
      ...servers.flatMap((server) => direct(agent, server, podPorts.refusedByIngress)),
      ...direct(agent, agents[(index + 1) % agents.length], podPorts.refusedByEgress),
      {
        ...{ client: agent.id, via: agent.node, service: 'headless', scope: { app: 'server' } },
        ...{ way: 'headless name', hosts: [headlessName, headlessName], port: podPorts.open },
      },
      {
        ...{ client: 'bridge', via: agent.node, scope: { app: 'agent', node: agent.node } },
        ...{ way: 'hostPort', hosts: layout.addressesOf(agent.node), port: workloadHostPorts.agent },
      },
    ]),
    ...Object.entries(workloadHostPorts).map(
      ([app, port]): Path => ({
        client: 'host',
        way: 'published port',
        hosts: ['127.0.0.1'],
        port,
        scope: { app },
      }),
    ),
  ]
  return paths.flatMap(variantsOf)
}

function pathsOf(
  layout: TrafficLayout,
  { metadata, spec, status }: Service,
  agents: readonly PodRun[],
): Path[] {
  const hasAffinity = spec.sessionAffinity === 'ClientIP'
  const common = {
    service: metadata.name,
    hasAffinity,
    port: spec.ports?.[0]?.port ?? 0,
    scope: { app: 'server' },
  }
  const nodePorts = (spec.ports ?? []).map(({ nodePort = 0 }) => nodePort)
  const balancers = (status.loadBalancer?.ingress ?? []).map(({ ip }) => ip).filter(isDefined)
  const through = (node: string, policy?: string) => {
    return { ...common, via: node, scope: { app: 'server', ...(policy === 'Local' && { node }) } }
  }
  const { internalTrafficPolicy: internal, externalTrafficPolicy: external, clusterIPs = [] } = spec
  // As with kube-proxy, a client's affinity is shared by two addresses that may have different endpoints.
  const isAmbiguous = hasAffinity && internal === 'Local'
  return [
    { ...common, client: 'host', way: 'published port', hosts: ['127.0.0.1'] },
    { ...common, client: 'host', way: 'published port', hosts: ['127.0.0.1'], port: nodePorts },
    { ...common, client: 'host', way: 'load balancer', hosts: layout.isRootless ? [] : balancers },
    ...agents.flatMap(({ id, node }): readonly Path[] => [
      { ...through(node, internal), client: id, way: 'cluster IP', hosts: clusterIPs },
      { ...through(node), client: id, way: 'load balancer', hosts: isAmbiguous ? [] : balancers },
      {
        ...through(node, external),
        client: 'bridge',
        way: 'NodePort',
        hosts: layout.addressesOf(node),
        port: nodePorts,
      },
    ]),
  ]
}

function variantsOf({ hosts, port: ports, ...path }: Path): readonly TrafficProbe[] {
  const flows = path.isForbidden ? (['new'] as const) : (['new', 'open'] as const)
  return hosts.flatMap((host, hostIndex) =>
    probedProtocols.flatMap((protocol, index) =>
      flows.map((flow): TrafficProbe => {
        const family = hostIndex === 0 ? 'IPv4' : 'IPv6'
        const port = typeof ports === 'number' ? ports : (ports[index] ?? 0)
        const to = `${path.way} of ${path.service ?? path.scope.id ?? path.scope.app}`
        const id = `${path.client} to ${to} (${host} ${port}, ${family}, ${flow} ${protocol})`
        return { ...path, id, host, port, family, protocol, flow }
      }),
    ),
  )
}
