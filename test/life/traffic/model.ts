/**
 * Says which pods may answer a request, and when it may fail. Pure, and independent of the proxy's code.
 * Every limit and exception here has a line in docs/guides/traffic.md.
 */
import type { TrafficProbe, Received, TrafficSample, Started } from './records.ts'

/**
 * The time allowed for a change of an EndpointSlice to affect the traffic, and for the host to notice a
 * silent node.
 */
export const propagationMs = 5_000
/** The time allowed for the EndpointSlices to drop a pod that has died, even if its machine died too. */
const lostPodMs = 60_000
/** The time that conntrack takes to forget a connection whose packets get no answer. */
const lostConnectionMs = 300_000
/**
 * The time that the client's kernel keeps retransmitting on a closed socket: `tcp_orphan_retries` in tcp(7).
 */
const orphanMs = 103_000

/** `untilMs` is infinite while it lasts. */
export interface TrafficInterval {
  readonly fromMs: number
  untilMs: number
}

export interface PodRun extends Omit<Started, 'addresses'> {
  readonly addresses: readonly string[]
  /** Infinite while it runs. */
  endedMs: number
  /** When the test removed the label that its Services select. Otherwise infinite. */
  withdrawnMs: number
}

export interface Exception extends TrafficInterval {
  readonly kind: keyof typeof exceptions
  readonly node?: string | undefined
}

export interface TrafficHistory {
  readonly pods: Map<string, PodRun>
  /** By `listingKey`, when an EndpointSlice had an address in that condition. */
  readonly listings: Map<string, TrafficInterval[]>
  readonly exceptions: Exception[]
  /** By `connectionKey`, when a request last failed. */
  readonly failures: Map<string, number>
}

type Covers = (probe: TrafficProbe, node: string | undefined, flowsPod: PodRun | undefined) => boolean

/** The requests that an event may disturb, and for how long after its command has finished. */
export const exceptions = {
  'relay restarts': { limitMs: propagationMs, covers: ({ way }) => way === 'published port' },
  'node is flushed': {
    limitMs: 30_000 + propagationMs,
    covers: ({ via }, node, pod) => via === node || pod?.node === node,
  },
  'host is flushed': {
    limitMs: 10_000 + propagationMs,
    covers: ({ way, client }) => way === 'load balancer' && client === 'host',
  },
  'machine stops': { limitMs: 0, covers: ({ via }, node) => via === node },
  'machine is off': { limitMs: 0, covers: ({ via }, node) => via === node },
  'machine starts': { limitMs: 2 * propagationMs, covers: ({ via }, node) => via === node },
  'cluster starts': { limitMs: 2 * propagationMs, covers: () => true },
} as const satisfies Record<string, { readonly limitMs: number; readonly covers: Covers }>

export function listingKey(service: string, address: string, condition: 'ready' | 'serving'): string {
  return `${service} ${address} ${condition}`
}

/** Conntrack knows a client by its address, which outlasts a restart of its container. */
export function connectionKey({ pods }: TrafficHistory, probe: TrafficProbe, sample: TrafficSample): string {
  const source = pods.get(probe.client)?.addresses[0] ?? probe.client
  return `${source} ${sample.port} ${probe.protocol} ${probe.host} ${probe.port}`
}

/**
 * Whether a connection has the same ports as one that failed recently. Conntrack then mistakes it for the old
 * connection, and translates it in the same way.
 */
function repeatsLostConnection(history: TrafficHistory, probe: TrafficProbe, sample: TrafficSample): boolean {
  const isTranslated = ['cluster IP', 'NodePort', 'hostPort', 'load balancer'].includes(probe.way)
  const failedMs = history.failures.get(connectionKey(history, probe, sample)) ?? Number.NEGATIVE_INFINITY
  return isTranslated && probe.protocol === 'TCP' && sample.startMs < failedMs + orphanMs + lostConnectionMs
}

/** Returns the rule that `sample` breaks, if any. `previous` is the probe's sample before it. */
export function judgeSample(
  history: TrafficHistory,
  probe: TrafficProbe,
  sample: TrafficSample,
  previous?: TrafficSample,
): string | undefined {
  if (probe.isForbidden) return undefined // The receiver is the witness, because a datagram needs no answer.
  const view = new View(history, probe, sample)
  const pod = history.pods.get(sample?.answer ?? '')
  const before = history.pods.get(previous?.answer ?? '')
  if (sample.answer !== undefined && !(pod && isInProbeScope(probe, pod))) return 'the wrong pod answered'
  const flowsPod = probe.flow === 'open' ? before : undefined
  const sinceMs = (before && previous?.startMs) ?? sample.startMs
  const isExcepted = history.exceptions.some(
    (one) => overlaps(one, sinceMs, sample.endMs) && exceptions[one.kind].covers(probe, one.node, flowsPod),
  )
  if (isExcepted) return undefined
  if (flowsPod) {
    if (pod !== flowsPod) return view.holdsFlow(flowsPod) ? 'an open flow lost a pod that serves' : undefined
    const mustMove = probe.protocol === 'UDP' && probe.way !== 'headless name'
    return mustMove && !view.wasListed(pod, 'serving')
      ? 'a UDP flow stayed with a former endpoint'
      : undefined
  }
  if (pod === undefined && repeatsLostConnection(history, probe, sample)) return undefined
  if (pod === undefined) return view.mustSucceed() ? 'a request failed that a pod could serve' : undefined
  if (!view.mayBeChosen(pod)) return 'a new flow reached a former endpoint'
  const isMoved = probe.hasAffinity && before && before !== pod && view.isSteady(before)
  return isMoved ? 'a client lost its session affinity' : undefined
}

/** A forbidden request reads `forbidden <the sender's node> …`. */
export function isLeak({ pods, exceptions }: TrafficHistory, { id, text, atMs }: Received): boolean {
  const [word, from] = text.split(' ')
  const receiver = pods.get(id)
  // Servers are guarded by their ingress policy, and agents by the sender's egress policy.
  const guard = receiver?.app === 'server' ? receiver.node : from
  const isFlushed = exceptions.some(
    (one) => one.kind === 'node is flushed' && one.node === guard && overlaps(one, atMs, atMs),
  )
  return word === 'forbidden' && !isFlushed
}

export function isInProbeScope({ scope }: TrafficProbe, pod: PodRun): boolean {
  const { id = pod.id, app = pod.app, node = pod.node } = scope
  return id === pod.id && app === pod.app && node === pod.node
}

function overlaps({ fromMs, untilMs }: TrafficInterval, startMs: number, endMs: number): boolean {
  return fromMs <= endMs && startMs <= untilMs
}

/** The history as it concerns one request. */
class View {
  readonly #history: TrafficHistory
  readonly #probe: TrafficProbe
  readonly #sample: TrafficSample
  /** Every component that handled the request must have known of all changes up to this time. */
  readonly #knownMs: number

  constructor(history: TrafficHistory, probe: TrafficProbe, sample: TrafficSample) {
    this.#history = history
    this.#probe = probe
    this.#sample = sample
    this.#knownMs = sample.startMs - propagationMs
  }

  /** A TCP connection outlasts the pod's membership of the Service. */
  holdsFlow(pod: PodRun): boolean {
    return this.#probe.protocol === 'TCP' ? pod.endedMs > this.#sample.endMs : this.#serves(pod)
  }

  /** A pod that was once ready counts for as long as it runs, whatever the API says of it later. */
  mustSucceed(): boolean {
    const client = this.#history.pods.get(this.#probe.client)
    // The policies of other nodes have yet to admit a new client.
    if (client && client.atMs > this.#knownMs) return false
    const pods = this.#inScope()
    const isKnown = (pod: PodRun): boolean =>
      pod.atMs < this.#knownMs && this.#spans(pod, 'ready').some(({ fromMs }) => fromMs < this.#knownMs)
    return pods.some((pod) => this.#serves(pod) && isKnown(pod)) && !pods.some((pod) => this.#isDeadEnd(pod))
  }

  /** Terminating pods get new flows only while no pod is ready. */
  mayBeChosen(pod: PodRun): boolean {
    if (this.wasListed(pod, 'ready')) return true
    return this.wasListed(pod, 'serving') && !this.#inScope().some((other) => this.isSteady(other))
  }

  /** The test can hear of a change after the proxy, so the margin is on both sides. */
  wasListed(pod: PodRun, condition: 'ready' | 'serving'): boolean {
    const endMs = this.#sample.endMs + propagationMs
    return this.#spans(pod, condition).some((span) => overlaps(span, this.#knownMs, endMs))
  }

  isSteady(pod: PodRun): boolean {
    const endMs = this.#sample.endMs + propagationMs
    const spans = this.#spans(pod, 'ready')
    return this.#serves(pod) && spans.some(({ fromMs, untilMs }) => fromMs < this.#knownMs && untilMs > endMs)
  }

  /** Whether the request may have been sent to this pod after its death. */
  #isDeadEnd(pod: PodRun): boolean {
    const { startMs, endMs } = this.#sample
    if (pod.endedMs > endMs || pod.endedMs + lostPodMs < startMs) return false
    if (this.#probe.flow === 'new' && this.#hasPassedOnItsPort(pod)) return false
    const isSilent = this.#history.exceptions.some(
      ({ kind, node, fromMs, untilMs }) =>
        kind === 'machine is off' && node === pod.node && fromMs < this.#knownMs && untilMs > endMs,
    )
    const isReplaced = this.#inScope().some(
      ({ name, atMs }) => name === pod.name && atMs > pod.atMs && atMs < this.#knownMs - propagationMs,
    )
    // The pod's `endedMs` is the start of the power-off command, but the time limit for the host runs from
    // the actual loss of the machine.
    const isUnnoticed =
      this.#probe.way === 'published port' &&
      this.#history.exceptions.some(
        (one) =>
          one.kind === 'machine stops' &&
          one.node === pod.node &&
          pod.endedMs >= one.fromMs &&
          overlaps(one, this.#knownMs, endMs),
      )
    return (
      !(isSilent && this.#probe.client === 'host') && !isReplaced && (isUnnoticed || this.mayBeChosen(pod))
    )
  }

  /**
   * Whether the pod's published hostPort already leads to its successor, which happens before the pod exits.
   */
  #hasPassedOnItsPort(pod: PodRun): boolean {
    const isSuccessor = ({ atMs }: PodRun) => atMs > pod.atMs && atMs + propagationMs < pod.endedMs
    return pod.app === 'ingress' && this.#inScope().some(isSuccessor)
  }

  #serves({ endedMs, withdrawnMs }: PodRun): boolean {
    return Math.min(endedMs, this.#probe.service ? withdrawnMs : endedMs) > this.#sample.endMs
  }

  #inScope(): readonly PodRun[] {
    return [...this.#history.pods.values()].filter((pod) => isInProbeScope(this.#probe, pod))
  }

  #spans(pod: PodRun, condition: 'ready' | 'serving'): readonly TrafficInterval[] {
    const { service, family } = this.#probe
    if (service === undefined) return [{ fromMs: pod.atMs, untilMs: pod.endedMs }]
    const address = pod.addresses[family === 'IPv4' ? 0 : 1] ?? ''
    return this.#history.listings.get(listingKey(service, address, condition)) ?? []
  }
}
