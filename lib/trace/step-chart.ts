/** What the page draws for each step of a test: the lives of its pods, above the requests that failed. */

type Span = { readonly startMs: number; readonly endMs: number }

/** One pod, from its creation to its removal. A time is absent if the run did not see that moment. */
export interface PodLife {
  readonly name: string
  readonly createdMs: number
  readonly node?: string | undefined
  readonly hasReadinessProbe: boolean
  readonly hasClaim: boolean
  readonly hasPreStop: boolean
  readonly graceMs: number
  /** An open span has no end. */
  readonly ready: readonly OpenSpan[]
  /** While the API listed the pod as a ready endpoint of a Service. Proxies follow after the endpoint lag. */
  readonly endpoints: readonly (OpenSpan & { readonly service: string })[]
  readonly primary: readonly OpenSpan[]
  /** When the pod's deletion was requested, and its preStop hooks began. */
  readonly deletedMs?: number | undefined
  readonly hookFailure?: string | undefined
  readonly containers: readonly ContainerStop[]
  readonly goneMs?: number | undefined
}

export interface OpenSpan {
  readonly startMs: number
  readonly endMs?: number | undefined
}

/** How one container of a deleted pod ended. */
export interface ContainerStop {
  readonly name: string
  /** Usually SIGTERM. */
  readonly signal?: string | undefined
  readonly signalMs?: number | undefined
  /** The grace period ended, and the kubelet sent SIGKILL. */
  readonly killedMs?: number | undefined
  /** When the kubelet reported the exit, which is shortly after it. */
  readonly exitMs?: number | undefined
  readonly exitCode?: number | undefined
}

/** A usual mistake that the evidence of a step shows. */
export interface StepCause {
  readonly name:
    | 'requests-after-sigterm'
    | 'ready-too-early'
    | 'hook-failed'
    | 'sigterm-ignored'
    | 'hook-too-long'
    | 'connections-cut'
    | 'no-ready-endpoint'
    | 'no-handover'
    | 'no-claim'
    | 'eviction-refused'
    | 'volume-in-use'
    | 'volume-on-node'
    | 'no-free-node'
  readonly evidence: string
  readonly remedy: string
}

export interface StepChart extends Span {
  readonly label: string
  readonly result: 'held' | 'violated' | 'unknown'
  /** The step's figures, as one line. */
  readonly summary: string
  /** Why it did not hold. */
  readonly problems: readonly string[]
  readonly causes: readonly StepCause[]
  readonly endpointLagMs: number
  readonly pods: readonly PodLife[]
  readonly clients: readonly ClientLane[]
  readonly starved: readonly Span[]
}

export interface ClientLane {
  readonly name: string
  readonly failures: readonly (Span & { readonly error: string })[]
  /** When each of the lost writes was acknowledged. */
  readonly lostMs: readonly number[]
}
