/**
 * A test model of one Deployment. Plans are applied immediately, and pods are counters that the test
 * controls.
 */
import type { Deployment, Identified, Unsaved } from '../../lib/api/persisted.ts'
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import type { DeploymentSpec, ReplicaSet } from '../../lib/api/types.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import { compareTexts } from '../framework/adoption.ts'
import { epochMs } from '../testing/objects.ts'
import {
  desiredReplicasAnnotation,
  type DeploymentPlan,
  maxReplicasAnnotation,
  replicaSetSize,
} from './draft.ts'
import { planDeployment } from './plan.ts'

const stepsMax = 200

export class DeploymentModel {
  deployment: Deployment
  replicaSets: Identified<ReplicaSet>[] = []
  nowMs = epochMs
  lastPlan: DeploymentPlan | undefined
  /** Images whose pods never become ready. */
  readonly brokenImages = new Set<string>()
  /** If true, ReplicaSets that are scaled to zero still have terminating pods. */
  holdsTerminating = false
  #uids = 0

  constructor(deployment: Deployment) {
    this.deployment = deployment
  }

  image(): string {
    return this.deployment.spec.template.spec.containers[0]?.image ?? ''
  }

  change(spec: Partial<DeploymentSpec>): void {
    const { metadata } = this.deployment
    this.deployment = persisted<Unsaved<Deployment>>({
      ...this.deployment,
      metadata: { ...metadata, generation: (metadata.generation ?? 0) + 1 },
      spec: { ...this.deployment.spec, ...spec },
    })
  }

  setImage(image: string): void {
    const template = this.deployment.spec.template
    this.change({ template: { ...template, spec: { containers: [{ name: 'web', image }] } } })
  }

  setOf(image: string): ReplicaSet | undefined {
    return this.replicaSets.find((set) => imageOf(set) === image)
  }

  /** Replica counts by image, sorted. */
  sizes(): Record<string, number> {
    const byImage = [...this.replicaSets].sort((a, b) => compareTexts(imageOf(a), imageOf(b)))
    return Object.fromEntries(byImage.map((set) => [imageOf(set), replicaSetSize(set)]))
  }

  totals(): { total: number; available: number } {
    return {
      total: this.replicaSets.reduce((sum, set) => sum + replicaSetSize(set), 0),
      available: this.replicaSets.reduce((sum, set) => sum + (set.status?.availableReplicas ?? 0), 0),
    }
  }

  /**
   * The available pods that remain once every ReplicaSet has scaled down, deleting unavailable pods first.
   */
  availableWithin(): number {
    return this.replicaSets.reduce(
      (sum, set) => sum + Math.min(replicaSetSize(set), set.status?.availableReplicas ?? 0),
      0,
    )
  }

  /** Sets sizes and available pods by image. */
  force(sets: Readonly<Record<string, readonly [size: number, available: number]>>): void {
    this.replicaSets = this.replicaSets.map((set) => {
      const [size, available] = sets[imageOf(set)] ?? [0, 0]
      return withStatus(
        { ...set, spec: { ...set.spec, selector: set.spec?.selector ?? {}, replicas: size } },
        size,
        available,
      )
    })
  }

  /**
   * Sets the replica annotations of every ReplicaSet, with `total` as max-replicas (default: the current
   * value).
   */
  makeSized(total?: number): void {
    const { replicas } = this.deployment.spec
    const max = total ?? replicas + 3
    this.replicaSets = this.replicaSets.map((set) => {
      const annotations = {
        ...set.metadata.annotations,
        [desiredReplicasAnnotation]: String(max - 3),
        [maxReplicasAnnotation]: String(max),
      }
      return { ...set, metadata: { ...set.metadata, annotations } }
    })
  }

  planOnce(): boolean {
    const plan = planDeployment({
      deployment: this.deployment,
      replicaSets: this.replicaSets,
      hasRunningPods: () => this.holdsTerminating,
      nowMs: this.nowMs,
    })
    this.lastPlan = plan
    for (const action of plan.actions) this.#execute(action)
    const isChanged = JSON.stringify(plan.status) !== JSON.stringify(this.deployment.status)
    this.deployment = { ...this.deployment, status: plan.status }
    return plan.actions.length > 0 || isChanged
  }

  /** Acts as the ReplicaSet controller: updates each status to match its spec. */
  followSizes(): void {
    this.replicaSets = this.replicaSets.map((set) => {
      const size = replicaSetSize(set)
      const available = Math.min(set.status?.availableReplicas ?? 0, size)
      return withStatus(set, size, available)
    })
  }

  /** Makes up to `count` pods available in total. */
  makeReady(count: number): void {
    let left = count
    this.replicaSets = this.replicaSets.map((set) => {
      const available = set.status?.availableReplicas ?? 0
      if (this.brokenImages.has(imageOf(set))) return set
      const more = Math.min(left, (set.status?.replicas ?? 0) - available)
      left -= more
      return withStatus(set, set.status?.replicas ?? 0, available + more)
    })
  }

  makeUnready(count: number): void {
    let left = count
    this.replicaSets = this.replicaSets.map((set) => {
      const available = set.status?.availableReplicas ?? 0
      const fewer = Math.min(left, available)
      left -= fewer
      return withStatus(set, set.status?.replicas ?? 0, available - fewer)
    })
  }

  /** Syncs both controllers once, then marks every startable pod as ready. */
  step(): boolean {
    const isChanged = this.planOnce()
    const before = JSON.stringify(this.replicaSets)
    this.followSizes()
    this.makeReady(1000)
    return isChanged || before !== JSON.stringify(this.replicaSets)
  }

  /** Steps until nothing changes. @throws if it does not converge */
  settle(): void {
    for (let step = 0; step < stepsMax; step += 1) if (!this.step()) return
    throw new Error(`not converged after ${stepsMax} rounds: ${JSON.stringify(this.sizes())}`)
  }

  #execute(action: DeploymentPlan['actions'][number]): void {
    switch (action.type) {
      case 'create-replica-set': {
        this.#uids += 1
        const { metadata } = action.replicaSet
        const creationTimestamp = formatApiTime(this.nowMs + this.#uids * 1000)
        const named = { ...metadata, uid: `set-${this.#uids}`, generation: 1, creationTimestamp }
        this.replicaSets.push({ ...action.replicaSet, metadata: named })
        return
      }
      case 'update-replica-set':
        this.replicaSets = this.replicaSets.map((set) =>
          set.metadata.uid === action.replicaSet.metadata.uid
            ? { ...action.replicaSet, metadata: { ...set.metadata, ...action.replicaSet.metadata } }
            : set,
        )
        return
      case 'delete-replica-set':
        this.replicaSets = this.replicaSets.filter(
          ({ metadata }) => metadata.uid !== action.replicaSet.metadata.uid,
        )
        return
      case 'annotate': {
        const { metadata } = this.deployment
        const annotations = { ...metadata.annotations, ...action.annotations }
        this.deployment = { ...this.deployment, metadata: { ...metadata, annotations } }
      }
    }
  }
}

function imageOf(set: ReplicaSet): string {
  return set.spec?.template?.spec?.containers[0]?.image ?? ''
}

function withStatus<S extends ReplicaSet>(set: S, replicas: number, available: number): S {
  const { generation } = set.metadata
  const status = {
    replicas,
    readyReplicas: available,
    availableReplicas: available,
    observedGeneration: generation,
  }
  return { ...set, status }
}
