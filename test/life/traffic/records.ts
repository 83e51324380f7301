/**
 * What the test and its agents tell each other. They use a shared directory, so that the evidence needs
 * neither the network nor the API. All times are on the kernel's monotonic clock.
 */
export type Family = 'IPv4' | 'IPv6'

export type Way =
  | 'pod address'
  | 'cluster IP'
  | 'headless name'
  | 'NodePort'
  | 'hostPort'
  | 'load balancer'
  | 'published port'

/** A request that one client repeats. */
export interface TrafficProbe {
  readonly id: string
  /** The id of a pod, or `host`, or `bridge` for the client on the nodes' network. */
  readonly client: string
  readonly way: Way
  readonly host: string
  readonly port: number
  readonly family: Family
  readonly protocol: 'TCP' | 'UDP'
  /** An open flow is kept until it fails. */
  readonly flow: 'new' | 'open'
  /** The pods that may answer. */
  readonly scope: Partial<Pick<Started, 'id' | 'app' | 'node'>>
  /** The node whose rules translate or filter the request first. */
  readonly via?: string
  readonly service?: string
  readonly hasAffinity?: boolean
  /** A policy must refuse it. */
  readonly isForbidden?: boolean
}

/** A line of the plan that `agent.c` reads. */
export function planLineOf({
  id,
  host,
  port,
  family,
  protocol,
  flow,
  isForbidden = false,
}: TrafficProbe): string {
  const flags = [family === 'IPv6', protocol === 'TCP', flow === 'open', isForbidden].map(Number)
  return `${host} ${port} ${flags.join(' ')} ${id}\n`
}

export interface Started {
  readonly kind: 'started'
  /** Identifies one run of the pod's container, which answers every request with it. */
  readonly id: string
  readonly name: string
  readonly app: string
  readonly node: string
  /** Comma-separated. */
  readonly addresses: string
  readonly atMs: number
}

export interface TrafficSample {
  readonly kind: 'sample'
  readonly probe: string
  /** The flow's source port. */
  readonly port: number
  readonly startMs: number
  readonly endMs: number
  /** The probe has just been added to the plan, perhaps not for the first time. */
  readonly isFirst?: true
  /** The id of the pod that answered. */
  readonly answer?: string
  readonly error?: string
}

/** A pod has received a forbidden request, or one from a visitor. */
export interface Received {
  readonly kind: 'received'
  readonly id: string
  readonly text: string
  readonly atMs: number
}

export type AgentRecord =
  Started | TrafficSample | Received | { readonly kind: 'ended'; readonly id: string; readonly atMs: number }
