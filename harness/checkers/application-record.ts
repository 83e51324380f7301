/**
 * What a recorder has observed of a user's application. It is saved with the run, and decides the verdict.
 */
import type { FaultKind } from '../../lib/faults/fault.ts'
import type { WitnessReport } from '../../lib/faults/witness.ts'
import type { TimeSpan } from '../../lib/trace/trace.ts'
import type { StepsRecord } from './steps/step-record.ts'

/** All times are on the history's clock. Pods are named as in a schedule, such as `pod/db-0`. */
export interface ApplicationRecord {
  /** With `test`, Skedia runs one client for each replica. The user of a `recorder` runs any clients. */
  readonly driver: 'test' | 'recorder'
  readonly hasRealPods: boolean
  /** Whether the calls are checked by a model. The run then needs no writes for the check of lost writes. */
  readonly hasModel: boolean
  readonly replicas: readonly string[]
  readonly attempts: readonly CallAttempt[]
  /** The longest time that a working client needs between two acknowledgements. */
  readonly silenceMsMax: number
  readonly scheduledFaultCount: number
  /** The scheduled faults that were injected. */
  readonly faults: readonly InjectedFault[]
  /** Empty unless the cluster gives disks to claims. */
  readonly volumes: readonly VolumeUse[]
  /** A sentence for each replica that was not ready at the end. */
  readonly unready: readonly string[]
  /**
   * Set if the last wait for the application has failed. `isMistake` blames the code of the user's client.
   */
  readonly failure?:
    | { readonly atMs: number; readonly message: string; readonly isMistake: boolean }
    | undefined
  /** Set if the replicas still differed at the timeout. See `Violation.lacking`. */
  readonly lacking?: Readonly<Record<string, readonly number[]>> | undefined
  /** What the last read shows of the values that this run has not written. Absent before release 0.10.0. */
  readonly otherValues?: OtherValues | undefined
  /** The containers of replicas that ended without a fault's SIGKILL. Absent before release 0.10.0. */
  readonly crashes?: readonly ContainerCrash[]
  /** What the replicas ran, each combination once. Absent before release 0.10.0. */
  readonly revisions?: readonly TestedRevision[]
  /** Set for a test in steps. */
  readonly steps?: StepsRecord
  /** A mistake of the user's client that makes the history untrue. */
  readonly mistake?: string | undefined
  /** Whether a write was acknowledged while work that it had started was still running. */
  readonly hasUnawaitedWork: boolean
  /** Why the run did not reach its end. */
  readonly interruptions: readonly string[]
}

export interface ContainerCrash {
  readonly pod: string
  readonly container: string
  readonly exitCode: number
  /** Such as `Error` or `OOMKilled`. */
  readonly reason?: string | undefined
  /** How often the container has ended in this way. */
  readonly count: number
  readonly lastLines: readonly string[]
}

export interface OtherValues {
  /** The number of values that were stored before the run. */
  readonly earlierCount: number
  /** Those of them that no replica has. */
  readonly lost: ValueSample
  /** By replica, those of them that only other replicas have. Replicas that lack none are left out. */
  readonly lacking: Readonly<Record<string, ValueSample>>
  /** By replica, the values that no client has written. Replicas without any are left out. */
  readonly unexpected: Readonly<Record<string, ValueSample>>
}

export interface ValueSample {
  readonly count: number
  /** The first few values. */
  readonly examples: readonly string[]
}

export interface TestedRevision {
  /** The pods' `controller-revision-hash` or `pod-template-hash`. A pod without a controller has none. */
  readonly revision?: string | undefined
  /** The image of each container, with the `imageID` that the kubelet reported. */
  readonly images: readonly { readonly name: string; readonly id?: string | undefined }[]
  readonly replicas: readonly string[]
}

/** A write, or an operation of the user's model. While it is pending, it is `unknown` and has no error. */
export interface CallAttempt {
  readonly client: string
  readonly isWrite: boolean
  readonly callMs: number
  readonly returnMs: number
  readonly outcome: 'acknowledged' | 'failed' | 'unknown'
  readonly error?: string | undefined
  /** Whether the application has responded, if only with a refusal. */
  readonly hasResponse: boolean
  /** The built-in HTTP clients record only the last of this many consecutive successes. */
  readonly count?: number
}

export interface InjectedFault extends TimeSpan {
  readonly kind: FaultKind
  /** When its injection began, which can be well before it was seen to take effect at `startMs`. */
  readonly dueMs: number
  readonly durationMs: number
  /** The replicas that the fault touched. If none, and the application may be Skedia's API, its targets. */
  readonly touched: readonly string[]
  /** Absent if nothing watched the fault, as before release 0.10.0. Such a fault counts. */
  readonly witness?: WitnessReport | undefined
}

/** A volume of a replica, shortly before the first fault. */
export interface VolumeUse {
  readonly replica: string
  readonly name: string
  /** Only a disk loses its unsynced data in a power cut. */
  readonly isDisk: boolean
  /** Whether a file in it has changed since the run began. Assumed for volumes that are not examined. */
  readonly isWritten: boolean
}
