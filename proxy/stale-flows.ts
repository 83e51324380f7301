/**
 * Finds stale conntrack entries. A UDP flow has no end, so it keeps going to a removed endpoint for as long
 * as packets arrive. Pure.
 *
 * Source: `pkg/proxy/conntrack/cleanup.go`.
 */
import type { Target, VirtualService } from './rules.ts'

/** A filter for conntrack entries. Exactly one of `originalIp` and `nodePort` is set. */
export interface StaleFlow {
  readonly originalIp: string | undefined
  readonly nodePort: number | undefined
  /** If undefined, all flows match: they were created while the Service had no endpoints. */
  readonly endpointIp: string | undefined
}

/** Flows made stale by the change from `previous` to `next`. */
export function staleFlows(
  previous: readonly VirtualService[],
  next: readonly VirtualService[],
): readonly StaleFlow[] {
  const nextById = new Map(next.map((service) => [service.id, service]))
  const previousById = new Map(previous.map((service) => [service.id, service]))
  const flows: StaleFlow[] = []
  for (const service of previous) {
    if (service.protocol !== 'udp') continue
    const remaining = new Set(targetsOf(nextById.get(service.id)).map(({ ip, port }) => `${ip} ${port}`))
    for (const { ip, port } of targetsOf(service)) {
      if (!remaining.has(`${ip} ${port}`)) flows.push(...flowsOf(service, ip))
    }
  }
  for (const service of next) {
    if (service.protocol !== 'udp' || targetsOf(service).length === 0) continue
    if (targetsOf(previousById.get(service.id)).length === 0) flows.push(...flowsOf(service, undefined))
  }
  return unique(flows)
}

function flowsOf(service: VirtualService, endpointIp: string | undefined): readonly StaleFlow[] {
  const byIp = [service.clusterIp, ...service.externalIps].map((originalIp) => ({
    originalIp,
    nodePort: undefined,
    endpointIp,
  }))
  if (service.nodePort === undefined) return byIp
  return [...byIp, { originalIp: undefined, nodePort: service.nodePort, endpointIp }]
}

function targetsOf(service: VirtualService | undefined): readonly Target[] {
  return service ? [...service.internal, ...service.external, ...service.cluster] : []
}

function unique(flows: readonly StaleFlow[]): readonly StaleFlow[] {
  const byText = new Map(
    flows.map((flow) => [`${flow.originalIp} ${flow.nodePort} ${flow.endpointIp}`, flow]),
  )
  return Array.from(byText.values())
}
