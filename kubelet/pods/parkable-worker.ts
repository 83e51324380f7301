/**
 * Holds a pod's worker, and releases it while the pod needs nothing. A worker takes more memory than its pod,
 * which matters when one process simulates thousands of nodes.
 *
 * A parked pod keeps only its object, its sandbox and its last status. The next change of the pod, exit of a
 * container or request to terminate starts a new worker, which adopts the pod as after a kubelet restart.
 */
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { tokenVolumePrefix } from '../../lib/api/core/service-account.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { PodStatus, Volume } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { ProbeCount } from '../containers/container-worker.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import { allContainersOf, type Termination } from './pod-model.ts'
import { PodWorker, type PodWorkerOptions } from './pod-worker.ts'
import type { KubeletPod } from './pod.ts'
import type { ResizePending } from './resize.ts'

export interface ParkableWorkerOptions extends Omit<PodWorkerOptions, 'onSteady'> {
  /** Receives each worker that is released, and must close it. */
  readonly onParked: (worker: PodWorker) => void
}

/** The members are those of `PodWorker`. */
export class ParkableWorker {
  /** The pod, sandbox and status in these options are current only while there is no worker. */
  #options: ParkableWorkerOptions
  #worker: PodWorker | undefined
  #isClosed = false

  constructor(options: ParkableWorkerOptions) {
    this.#options = options
    this.#awake()
  }

  get pod(): KubeletPod {
    return (this.#worker ?? this.#options).pod
  }

  get sandbox(): PodSandbox | undefined {
    return (this.#worker ?? this.#options).sandbox
  }

  get status(): PodStatus | undefined {
    return (this.#worker ?? this.#options).status
  }

  get probeCounts(): readonly ProbeCount[] {
    return this.#worker?.probeCounts ?? []
  }

  get isFinished(): boolean {
    return this.#worker?.isFinished ?? false
  }

  get nodeFailure(): string | undefined {
    return this.#worker?.nodeFailure
  }

  get hasStaleVolumes(): boolean {
    return this.#worker?.hasStaleVolumes ?? false
  }

  update(pod: KubeletPod, resizePending?: ResizePending): void {
    const needsWorker = this.#worker !== undefined || resizePending !== undefined || !isPodReady(pod)
    if (needsWorker || hasChanged(this.#options.pod, pod)) this.#awake()?.update(pod, resizePending)
    else this.#options = { ...this.#options, pod, status: pod.status }
  }

  terminate(request: Omit<Termination, 'startedAtMs'>): void {
    this.#awake()?.terminate(request)
  }

  notify(): void {
    this.#awake()?.notify()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#worker?.close()
  }

  /** Returns the worker, after starting one if the pod is parked. Nothing starts after `close`. */
  #awake(): PodWorker | undefined {
    if (!this.#isClosed) this.#worker ??= new PodWorker({ ...this.#options, onSteady: () => this.#park() })
    return this.#worker
  }

  #park(): void {
    const worker = this.#worker
    if (worker === undefined || !this.#options.context.config.parksPlainPods) return
    const { pod, sandbox, status } = worker
    if (!isPlain(pod)) return
    this.#options = { ...this.#options, pod, sandbox, status }
    this.#worker = undefined
    this.#options.onParked(worker)
  }
}

/** Whether anything that a worker acts on differs between two versions of a pod. */
function hasChanged(before: KubeletPod, after: KubeletPod): boolean {
  const inputsOf = ({ metadata, spec }: KubeletPod): readonly unknown[] => [
    metadata.annotations,
    metadata.deletionTimestamp,
    metadata.generation,
    spec,
  ]
  return !deepEqual(inputsOf(before), inputsOf(after))
}

/**
 * Whether the pod has nothing that needs a timer, such as a probe, a deadline or a volume to refresh, and
 * nothing that depends on what others write into its status.
 */
function isPlain(pod: KubeletPod): boolean {
  const { activeDeadlineSeconds, readinessGates, resourceClaims, resources, volumes = [] } = pod.spec
  if ([activeDeadlineSeconds, readinessGates, resourceClaims, resources].some(isDefined)) return false
  const hasProbe = allContainersOf(pod).some(
    (container) => container.startupProbe ?? container.readinessProbe ?? container.livenessProbe,
  )
  return !hasProbe && volumes.every((volume) => volume.emptyDir !== undefined || isTokenVolume(volume))
}

function isTokenVolume({ name, projected }: Volume): boolean {
  return projected !== undefined && name.startsWith(tokenVolumePrefix)
}
