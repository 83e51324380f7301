/**
 * Admits pods, owns their workers, and cleans up orphans.
 *
 * At startup it adopts the pods in the checkpoints, so running containers are supervised even while the
 * apiserver is unreachable. Until the first consistent list arrives, it neither starts containers nor kills
 * unknown pods, because a checkpointed pod may have been replaced on another node (kubernetes#59848). Only
 * that list shows what is an orphan: a pod whose checkpoint was lost is adopted when the list names it.
 */
import { isPodTerminal } from '../../lib/api/core/pod-conditions.ts'
import { qosClass } from '../../lib/api/core/pod-resources.ts'
import { withoutDisabledFields } from '../../lib/api/gated-fields.ts'
import { parseQuantity, toMilli } from '../../lib/api/meta/quantity.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { PodStatus } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type AdmissionInput, admitPod, type AdmissionRejection } from './admission.ts'
import { podsOnNode, removePod, removeSandboxLater } from './pod-removal.ts'
import { qosCgroups } from './control-groups.ts'
import type { NodePressure } from '../eviction/thresholds.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import { graceSecondsOf } from './pod-plan.ts'
import type { KubeletPod } from './pod.ts'
import { admitResize } from './resize.ts'
import { ParkableWorker } from './parkable-worker.ts'
import type { StatusManager } from './status-manager.ts'
import type { WorkerContext } from './worker-context.ts'
import { isStaticPod } from '../static/local-pod.ts'

export interface PodManagerOptions {
  readonly context: WorkerContext
  readonly status: StatusManager
  readonly tasks: TaskGroup
  readonly node: () => Node | undefined
  /** Reads the Node from the apiserver, retrying until it succeeds. */
  readonly fetchNode: (signal: AbortSignal) => Promise<Node>
  readonly allocatable: Readonly<Record<string, string | number>>
  readonly pressures: () => ReadonlySet<NodePressure>
}

interface Entry {
  readonly worker: ParkableWorker
  /** The pod was deleted, so its state is removed once it has terminated. */
  isGone: boolean
  /** The desired pod while its resize is deferred. */
  deferred: KubeletPod | undefined
}

export class PodManager {
  readonly #options: PodManagerOptions
  readonly #entries = new Map<string, Entry>()
  /** The status of each rejected pod by uid, kept so that it can be reported again. */
  readonly #rejected = new Map<string, PodStatus>()
  /** Pods whose admission is waiting for the first list of pods and a fresh copy of the Node. */
  readonly #awaitingNode = new Set<string>()
  readonly #firstList = Promise.withResolvers<void>()
  /** The sandboxes of an earlier kubelet that no worker has taken over yet. */
  #unclaimed: readonly PodSandbox[] = []

  constructor(options: PodManagerOptions) {
    this.#options = options
  }

  /** Pods with a worker. */
  get pods(): readonly KubeletPod[] {
    return Array.from(this.#entries.values(), ({ worker }) => worker.pod)
  }

  worker(uid: string): ParkableWorker | undefined {
    return this.#entries.get(uid)?.worker
  }

  /** Whether the pod has a worker or is still being cleaned up. */
  has(uid: string): boolean {
    return this.#entries.has(uid) || this.#isBeingRemoved(uid)
  }

  find(namespace: string, name: string): ParkableWorker | undefined {
    for (const { worker } of this.#entries.values()) {
      if (worker.pod.metadata.namespace === namespace && worker.pod.metadata.name === name) return worker
    }
    return undefined
  }

  /** Adopts checkpointed pods. Must be called before `set`. */
  async adopt(): Promise<void> {
    const { host, platform, cleanups } = this.#options.context
    cleanups.run('the pod network', async () => host.network.collect?.())
    this.#unclaimed = await host.network.list()
    const checkpoints = await host.checkpoints.load()
    for (const pod of checkpoints) this.#start(pod)
    sometimes('kubelet: pods are adopted after a restart', checkpoints.length > 0)
    if (checkpoints.length > 0) platform.log.info('adopted existing pods', { pods: checkpoints.length })
  }

  /** Adds or updates a pod from the apiserver or a static manifest. */
  set(stored: KubeletPod): void {
    const pod = withoutDisabledFields(this.#options.context.features, stored)
    const uid = pod.metadata.uid
    const entry = this.#entries.get(uid)
    if (entry !== undefined) {
      this.#update(entry, pod)
      return
    }
    const refusal = this.#rejected.get(uid)
    if (refusal !== undefined) {
      this.#options.context.report(pod, refusal, true)
      return
    }
    const isNew =
      pod.status?.startTime === undefined &&
      !isPodTerminal(pod) &&
      pod.metadata.deletionTimestamp === undefined
    if (isNew && !this.#admit(pod)) return
    this.#accept(pod)
  }

  /** A resize is applied only if it fits on the node. */
  #update(entry: Entry, wanted: KubeletPod): void {
    const { worker } = entry
    const { pod, pending, isResized } = admitResize(wanted, worker.pod, () =>
      this.#admissionInput(this.#options.node(), wanted.metadata.uid),
    )
    entry.deferred = pending?.reason === 'Deferred' ? wanted : undefined
    worker.update(pod, pending)
    if (!worker.isFinished) this.#checkpoint(pod)
    if (isResized) this.#updateQosCgroups()
  }

  /** Retries deferred resizes after a pod has released its resources. */
  #retryResizes(): void {
    for (const entry of [...this.#entries.values()])
      if (entry.deferred !== undefined && !entry.worker.isFinished) this.#update(entry, entry.deferred)
  }

  #accept(pod: KubeletPod): void {
    const { context } = this.#options
    if (!isPodTerminal(pod)) this.#checkpoint(pod)
    this.#start(pod)
    context.platform.log.debug('pod admitted', { pod: pod.metadata.name, namespace: pod.metadata.namespace })
  }

  /** True for a pod that no longer exists, but whose worker has not ended yet. It has no status to write. */
  isGone(uid: string): boolean {
    return this.#entries.get(uid)?.isGone === true || this.#isBeingRemoved(uid)
  }

  /** Handles the removal of a pod from the apiserver or the manifest directory. */
  delete(pod: KubeletPod): void {
    const uid = pod.metadata.uid
    this.#options.status.forget(uid)
    this.#rejected.delete(uid)
    this.#awaitingNode.delete(uid)
    const entry = this.#entries.get(uid)
    if (entry === undefined) return
    entry.isGone = true
    if (entry.worker.isFinished) this.#dispose(uid, entry)
    // Even a force-deleted pod's containers are stopped gracefully.
    else
      entry.worker.terminate({ graceSeconds: pod.metadata.deletionGracePeriodSeconds ?? graceSecondsOf(pod) })
  }

  /**
   * Called after the first list. Terminates the pods that are not in it, removes the leftovers of pods that
   * have no worker, and lets the listed pods start containers.
   */
  synced(known: ReadonlySet<string>): void {
    this.notify(undefined)
    for (const [uid, { worker }] of [...this.#entries])
      if (!known.has(uid) && !isStaticPod(worker.pod)) this.delete(worker.pod)
    const { context } = this.#options
    this.#unclaimed = []
    this.#firstList.resolve()
    context.cleanups.run('orphaned pods', async () => {
      for (const uid of await podsOnNode(context)) if (!this.#entries.has(uid)) this.#remove(uid)
    })
  }

  /** Requests a sync of one pod, or of all pods if `podUid` is undefined. */
  notify(podUid: string | undefined): void {
    if (podUid !== undefined) this.worker(podUid)?.notify()
    else for (const { worker } of this.#entries.values()) worker.notify()
  }

  /** Stops the workers. Containers keep running. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#entries.values(), ({ worker }) => worker.close()))
  }

  #start(pod: KubeletPod): void {
    const uid = pod.metadata.uid
    const worker = new ParkableWorker({
      context: this.#options.context,
      pod,
      sandbox: this.#claimSandbox(uid),
      onFinished: () => {
        this.#updateQosCgroups()
        this.#retryResizes()
        const entry = this.#entries.get(uid)
        if (entry?.isGone === true) this.#dispose(uid, entry)
      },
      onParked: (released) => {
        this.#options.status.forgetOnceWritten(uid)
        this.#options.tasks.run('close the worker of a parked pod', () => released.close())
      },
    })
    this.#entries.set(uid, { worker, isGone: false, deferred: undefined })
    // An evicted pod must not run again, because its emptyDirs may be gone. The exception is a static pod
    // that 0.6.0 has evicted, because nothing would replace it.
    if (this.#options.context.host.checkpoints.isEvicted(uid) && !isStaticPod(pod)) {
      const failure = { reason: 'Evicted', message: 'The pod was evicted before the kubelet restarted.' }
      worker.terminate({ graceSeconds: 0, failure })
    }
    worker.update(pod)
    this.#updateQosCgroups()
  }

  /** Sets the CPU weight of each QoS cgroup from the requests of its active pods. */
  #updateQosCgroups(): void {
    const { allocatable, context, tasks } = this.#options
    const running = Array.from(this.#entries.values(), ({ worker }) => worker)
      .filter((worker) => !worker.isFinished)
      .map(({ pod }) => pod)
    const groups = qosCgroups(running, toMilli(parseQuantity(allocatable.cpu ?? 0)))
    tasks.run('update QoS cgroups', async () => {
      for (const { path, resources } of groups)
        await context.metrics.cgroup('update', () => context.host.runtime.setGroup(path, resources))
    })
  }

  /** A crash can leave a pod with several sandboxes. Keeps the best one and removes the others. */
  #claimSandbox(uid: string): PodSandbox | undefined {
    const [best, ...others] = this.#unclaimed
      .filter(({ podUid }) => podUid === uid)
      .sort((a, b) => Number(b.isReady) - Number(a.isReady) || b.createdAtMs - a.createdAtMs)
    this.#unclaimed = this.#unclaimed.filter(({ podUid }) => podUid !== uid)
    for (const { id } of others) removeSandboxLater(this.#options.context, id)
    return best
  }

  #admit(pod: KubeletPod): boolean {
    const rejection = this.#rejectionOf(pod, this.#options.node())
    sometimes('kubelet: a pod is rejected at admission', rejection !== undefined)
    if (rejection === undefined) return true
    // A rejection is final, so rejections for lack of resources or for node affinity are checked again with
    // current data. The scheduler may have seen newer labels or resources of the Node than this kubelet has.
    // And a pod that seems to hold a resource may only be the checkpoint of a deleted pod.
    const isCrowded = /^(OutOf|NodePorts)/.test(rejection.reason) && !isStaticPod(pod)
    if (isCrowded || rejection.reason === 'NodeAffinity') this.#admitByCurrentState(pod)
    else this.#reject(pod, rejection)
    return false
  }

  #rejectionOf(pod: KubeletPod, node: Node | undefined): AdmissionRejection | undefined {
    return admitPod({ pod, ...this.#admissionInput(node, pod.metadata.uid) })
  }

  /** The admission input, excluding the pod with this uid from the other pods. */
  #admissionInput(node: Node | undefined, uid: string | undefined): Omit<AdmissionInput, 'pod'> {
    const { context, allocatable } = this.#options
    // Leave out force-deleted pods, because the scheduler has already given their resources to other pods.
    const others = [...this.#entries.values()]
      .filter(({ worker, isGone }) => worker.pod.metadata.uid !== uid && !worker.isFinished && !isGone)
      .map(({ worker }) => ({ ...worker.pod, status: worker.status }))
    return {
      nodeName: context.config.nodeName,
      node,
      allocatable: { ...allocatable, ...context.devices?.counts().allocatable },
      allowedUnsafeSysctls: context.config.allowedUnsafeSysctls,
      hasAppArmor: context.hasAppArmor,
      pressures: this.#options.pressures(),
      others: others.filter((other) => !isPodTerminal(other)),
    }
  }

  #admitByCurrentState(pod: KubeletPod): void {
    const { tasks, fetchNode } = this.#options
    const uid = pod.metadata.uid
    if (this.#awaitingNode.has(uid)) return
    this.#awaitingNode.add(uid)
    tasks.run('refresh the node for admission', async (signal) => {
      try {
        await untilAborted(this.#firstList.promise, signal)
        const rejection = this.#rejectionOf(pod, await fetchNode(signal))
        if (!this.#awaitingNode.has(uid) || this.#entries.has(uid)) return
        sometimes('kubelet: a live read of its node admits a pod', rejection === undefined)
        if (rejection === undefined) this.#accept(pod)
        else this.#reject(pod, rejection)
      } finally {
        this.#awaitingNode.delete(uid)
      }
    })
  }

  #reject(pod: KubeletPod, { reason, message: cause }: AdmissionRejection): void {
    const { context } = this.#options
    const message = `Pod was rejected: ${cause}`
    const startTime = formatTime(context.platform.clock.wallMs())
    const observedGeneration = context.features.gates.PodObservedGenerationTracking
      ? pod.metadata.generation
      : undefined
    const refusal = {
      phase: 'Failed',
      reason,
      message,
      startTime,
      qosClass: qosClass(pod),
      ...(observedGeneration && { observedGeneration }),
    }
    this.#rejected.set(pod.metadata.uid, refusal)
    context.events.event(pod, 'Warning', reason, message)
    context.report(pod, refusal, true)
  }

  #checkpoint(pod: KubeletPod): void {
    const { tasks, context } = this.#options
    tasks.run('checkpoint a pod', () => context.host.checkpoints.save(pod))
  }

  #dispose(uid: string, entry: Entry): void {
    if (this.#entries.get(uid) !== entry) return
    this.#entries.delete(uid)
    this.#remove(uid, entry.worker)
  }

  #remove(uid: string, worker?: ParkableWorker): void {
    const { context } = this.#options
    // Stop the cleanup if the pod reappears with the same uid, which happens when the store is reset to a
    // backup.
    const isWanted = (): boolean => this.#entries.has(uid)
    context.cleanups.run(`pod ${uid}`, async (signal) => {
      await worker?.close()
      await removePod(context, uid, { isWanted, signal })
    })
  }

  #isBeingRemoved(uid: string): boolean {
    return !this.#entries.has(uid) && this.#options.context.cleanups.isPending(`pod ${uid}`)
  }
}
