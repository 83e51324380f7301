/** Public types of `testController()`. See docs/test-controller.md. */
import type { ClientRequest, ControllerProgram, Invariant } from '../clients/types.ts'
import type { Cluster, ClusterOptions, Manifest } from '../types.ts'

export type PerturbationKind = 'crash' | 'lose' | 'conflict' | 'delay' | 'expire' | 'skip' | 'stale'

export interface ScenarioStep {
  readonly name: string
  /** May throw to fail the run. `signal` aborts when the run ends. */
  run(cluster: Cluster, signal: AbortSignal): unknown
}

export interface ControllerTestOptions extends Pick<ClusterOptions, 'kubernetesVersion' | 'featureGates'> {
  readonly controller: ControllerProgram
  /** Steps, or a directory of manifests and scripts. */
  readonly scenario: string | URL | readonly ScenarioStep[]
  /** Applied before the controller starts. */
  readonly manifests?: readonly Manifest[]
  readonly serviceAccount?: string
  readonly invariants?: Readonly<Record<string, Invariant>>
  /** Default: `sim` for a function, `inproc` for a command. */
  readonly isolation?: 'inproc' | 'sim'
  /** Default 1. */
  readonly nodes?: number
  /** Built-in controllers to turn off, such as `deployment`. */
  readonly disableControllers?: readonly string[]
  /** Left out of comparisons: `Kind`, or `Kind:path.to.field`. `*` stands for every kind. */
  readonly ignore?: readonly string[]
  /** Default: all. */
  readonly faults?: readonly PerturbationKind[]
  /** Runs only this combination of perturbations, to replay a finding. */
  readonly only?: readonly string[]
  /** Continues after the first finding. */
  readonly keepGoing?: boolean
  /** Starts no new perturbation after this much real time. Default: no limit. */
  readonly timeMs?: number
  /** A fault-free step has settled after this much idle time. Default 2,000. */
  readonly settleMs?: number
  /** The idle time that the controller gets to repair a wrong state. Default: five times `settleMs`. */
  readonly recoveryMs?: number
  /** Limits the controller's startup and each step. Default 60,000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
  readonly onProgress?: (progress: ControllerTestProgress) => void
}

export type ControllerTestProgress =
  /** A run is starting. */
  | { readonly type: 'run'; readonly text: string }
  /** An intermediate result. */
  | { readonly type: 'result'; readonly text: string }

export interface Problem {
  readonly type:
    | 'leaked'
    | 'duplicated'
    | 'missing'
    | 'wrongly deleted'
    | 'different'
    | 'never settles'
    | 'crash loop'
    | 'invariant'
    | 'step failed'
  /** Usually an object: `Service default/db`. */
  readonly subject: string
  /** In a diff, `-` marks what was expected and `+` what was found. */
  readonly details: readonly string[]
}

export type TraceEntry =
  | { readonly type: 'request'; readonly request: ClientRequest }
  | { readonly type: 'step' | 'fault' | 'change' | 'output'; readonly atMs: number; readonly text: string }

export interface Finding {
  /** The smallest combination found to cause it; empty if it needs no fault. Pass it as `only` to replay. */
  readonly perturbations: readonly string[]
  /** One sentence per perturbation. */
  readonly causes: readonly string[]
  /** The step in which the problems appeared. */
  readonly step: string
  readonly problems: readonly Problem[]
  readonly trace: readonly TraceEntry[]
}

export interface ControllerTestReport {
  readonly result: 'held' | 'violated' | 'unknown'
  readonly findings: readonly Finding[]
  /** Why the result is inconclusive, unless there is a finding. */
  readonly doubts: readonly string[]
  readonly notes: readonly string[]
  /** Fields that differ between fault-free runs. Their values are not compared. */
  readonly varyingFields: readonly string[]
  readonly runs: number
  readonly perturbations: { readonly planned: number; readonly injected: number }
  readonly referenceTrace: readonly TraceEntry[]
}

export interface PreparedControllerTest {
  /** Every perturbation that applies to this controller and scenario. */
  readonly perturbations: string[]
  /**
   * Runs the scenario with a combination of them. In `sim` isolation, equal arguments give equal runs.
   * @throws Error that describes the finding
   */
  check(perturbations: readonly string[], seed?: number): Promise<void>
}
