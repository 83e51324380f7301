/** Public types of `testController()`. See docs/guides/test-controller.md. */
import type {
  ClientRequest,
  ClusterState,
  ControllerProgram,
  Invariant,
} from '../../cluster/library/clients/types.ts'
import type { Cluster, ClusterOptions, Manifest } from '../../cluster/library/types.ts'

export type PerturbationKind = 'crash' | 'lose' | 'conflict' | 'delay' | 'expire' | 'skip' | 'stale'

export interface ScenarioStep {
  readonly name: string
  /** May throw to fail the run. `signal` aborts when the run ends. */
  run(cluster: Cluster, signal: AbortSignal): unknown
  /** The step is not over until this returns true. */
  readonly until?: (state: ClusterState) => boolean
  /** The state after this step must be the same as if it had been the only step, on a fresh cluster. */
  readonly converges?: boolean
  /** The step applies a value that cannot work. Faults are injected only into the steps before it. */
  readonly isBad?: boolean
}

export interface ControllerTestOptions extends Pick<ClusterOptions, 'kubernetesVersion' | 'featureGates'> {
  readonly controller: ControllerProgram
  /** Steps, or a directory of manifests and scripts. */
  readonly scenario: string | URL | readonly ScenarioStep[]
  /** Applied before the controller starts. Kustomize directories and Helm charts are rendered. */
  readonly manifests?: readonly Manifest[]
  /** Files of values for the Helm charts in `manifests`. */
  readonly values?: readonly string[]
  /**
   * The Deployment in `manifests` that a command replaces. It is found automatically if the manifests were
   * rendered by Kustomize or Helm, or if the test has `samples`.
   */
  readonly deployment?: string
  /** Leaves the command in the machine's network instead of giving it one of its own. */
  readonly hostNetwork?: boolean
  /**
   * Servers that stand in for pods and Services. Each key is a port that the controller dials, and its value
   * is a port on 127.0.0.1.
   */
  readonly stubs?: Readonly<Record<number, number>>
  /**
   * Scripts simulated pods, or names a YAML file that does. A rule has a label `selector`, and settings such
   * as `ready-after` and `exec`.
   */
  readonly pods?: string | URL | readonly Readonly<Record<string, unknown>>[]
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
  /** Ends the test after this much real time. Default: no limit. */
  readonly timeMs?: number
  /**
   * The number of runs at a time. Default: 1, or 2 to 4 if a command replaces a Deployment and can reach no
   * outside server.
   */
  readonly jobs?: number
  /** Performs one part of the runs. `index` starts at 1. */
  readonly shard?: { readonly index: number; readonly count: number }
  /** A fault-free step has settled after this much idle time. Default 2,000. */
  readonly settleMs?: number
  /** The idle time that the controller gets to repair a wrong state. Default: five times `settleMs`. */
  readonly recoveryMs?: number
  /** Limits the controller's startup and each step. Default 60,000. */
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
  readonly onProgress?: (progress: ControllerTestProgress) => void
}

/** The options of a test whose scenario is generated from sample objects. */
export interface SampleTestOptions extends Omit<ControllerTestOptions, 'scenario'> {
  /** Custom resources, read like `manifests`. */
  readonly samples: readonly Manifest[]
  /** Chooses the fields to change. Default 1. */
  readonly seed?: number
}

export type ControllerTestProgress =
  /** A run is starting. */
  | { readonly type: 'run'; readonly text: string }
  /** An intermediate result, such as a finding, the generated steps or the settle time chosen for them. */
  | {
      readonly type: 'result'
      readonly text: string
      readonly finding?: Finding
      readonly steps?: StepFiles
      readonly settleMs?: number
    }

/** The files of a scenario directory: their text, by name. */
export type StepFiles = Readonly<Record<string, string>>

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
  /** For an object that never settles, the fields of its last update, unless there were many. */
  readonly fields?: readonly string[] | undefined
  /** For an invariant, the revision of the change that violated it. */
  readonly revision?: number | undefined
}

export type TraceEntry =
  | { readonly type: 'request'; readonly request: ClientRequest }
  | { readonly type: 'step' | 'fault' | 'change' | 'output'; readonly atMs: number; readonly text: string }

export interface Finding {
  /**
   * The smallest combination found to cause the problems; empty if it needs no fault. Pass it as `only` to
   * replay.
   */
  readonly perturbations: readonly string[]
  /** One sentence per perturbation. */
  readonly causes: readonly string[]
  /** The step in which the problems appeared. */
  readonly step: string
  readonly problems: readonly Problem[]
  /** The `ignore` rules that would silence the finding. Empty if none can. */
  readonly ignore: readonly string[]
  /** For a generated scenario: the smallest steps found to cause it, to which `perturbations` refer. */
  readonly steps?: StepFiles
  readonly trace: readonly TraceEntry[]
}

/** What the test did not examine. */
export interface ControllerTestCoverage {
  readonly stepsWithoutWrites: readonly string[]
  /** Every kind of fault. `reason` says why none was injected. */
  readonly faults: readonly {
    readonly kind: PerturbationKind
    readonly planned: number
    readonly injected: number
    readonly reason?: string
  }[]
  /** What else was left out of the comparisons, in addition to `varyingFields`. */
  readonly notCompared: readonly string[]
}

export interface ControllerTestReport {
  readonly result: 'held' | 'violated' | 'unknown'
  readonly findings: readonly Finding[]
  /** Why the result is inconclusive, unless there is a finding. */
  readonly doubts: readonly string[]
  readonly notes: readonly string[]
  /** Fields that differ between fault-free runs. Their values are not compared. */
  readonly varyingFields: readonly string[]
  readonly coverage: ControllerTestCoverage
  readonly runs: number
  readonly perturbations: { readonly planned: number; readonly injected: number }
  readonly referenceTrace: readonly TraceEntry[]
  /** If the result is inconclusive: the first run that ended without a verdict. */
  readonly inconclusiveTrace?: readonly TraceEntry[]
}

export interface PreparedControllerTest {
  /** Every perturbation that applies to this controller and scenario, and can be combined with others. */
  readonly perturbations: string[]
  /**
   * Runs the scenario with a combination of them. In `sim` isolation, equal arguments give equal runs.
   * @param seed is ignored if it is an object, such as the context that fast-check passes after the values
   * @throws Error that describes the finding
   */
  check(perturbations: readonly string[], seed?: number | object): Promise<void>
}
