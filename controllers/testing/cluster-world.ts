/**
 * A simulated cluster for controller tests: controller-managers, fake apiservers, and a stand-in for the
 * scheduler and kubelets that binds, runs and terminates pods.
 */
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { namespaces } from '../../lib/api/core/namespace.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { Deployment, Job, Namespace, Node, Pod, Unsaved } from '../../lib/api/persisted.ts'
import { type ControllerManager, startControllerManager } from '../manager.ts'
import { isNodeReady } from '../framework/node-state.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import type { SimProcess } from '../../lib/platform/sim/index.ts'
import { simTokenKey } from '../../lib/platform/sim/index.ts'
import { testNode } from './objects.ts'

/** Shorter than the defaults, to speed up leader changes. */
const leaderElection = { leaseDurationMs: 3000, renewDeadlineMs: 2000, retryPeriodMs: 500 }

export interface RunningManager {
  readonly process: SimProcess
  readonly manager: ControllerManager
}

export class ClusterWorld extends TestWorld {
  readonly managers: RunningManager[] = []
  /** The final phase of a pod; undefined if it keeps running. */
  outcomeOf: (pod: Pod) => 'Succeeded' | 'Failed' | undefined = () => undefined
  /** Nodes whose kubelet is dead: their pods do not change and their Lease is not renewed. */
  readonly deadNodes = new Set<string>()
  readonly #podNumbers = new Map<string, number>()
  readonly #controllers: readonly string[] | undefined

  private constructor(seed: bigint, controllers: readonly string[] | undefined) {
    super(seed)
    this.#controllers = controllers
  }

  static async start(
    seed: bigint,
    options: {
      readonly nodes?: number
      readonly managers?: number
      readonly controllers?: readonly string[]
    } = {},
  ): Promise<ClusterWorld> {
    const world = await new ClusterWorld(seed, options.controllers).serve()
    world.api.set(namespaces, testNamespace('default'))
    world.api.set(namespaces, testNamespace('kube-system'))
    for (let index = 1; index <= (options.nodes ?? 2); index += 1) {
      world.api.set(nodes, { ...testNode(`n${index}`), metadata: { name: `n${index}` } })
    }
    for (let index = 1; index <= (options.managers ?? 1); index += 1) await world.startManager(`c${index}`)
    world.#beat()
    return world
  }

  async startManager(identity: string): Promise<RunningManager> {
    const { process, client } = this.client(identity)
    const manager = await startControllerManager(process.platform, {
      identity,
      client,
      rootCa: 'CA',
      serviceAccountPrivateKey: simTokenKey('service accounts').privateKey,
      leaderElection,
      controllers: this.#controllers,
    })
    const started = { process, manager }
    this.managers.push(started)
    return started
  }

  killManager(manager: RunningManager): void {
    this.kill(manager.process)
    this.managers.splice(this.managers.indexOf(manager), 1)
  }

  createDeployment(deployment: Deployment): void {
    const { uid: _, resourceVersion: __, ...metadata } = deployment.metadata
    this.api.set(deployments, { ...deployment, metadata })
  }

  createJob(job: Job): void {
    this.api.set(jobs, job)
  }

  /** The active pods in the default namespace. */
  activePods(): readonly Pod[] {
    return this.api.all(pods).filter(({ metadata, status }) => {
      return (
        metadata.deletionTimestamp === undefined && status.phase !== 'Succeeded' && status.phase !== 'Failed'
      )
    })
  }

  replicaSetCount(): number {
    return this.api.all(replicaSets).length
  }

  /**
   * Acts as the scheduler and kubelets: advances pods one step every 50 ms, and renews Leases every second.
   */
  #beat(): void {
    let turn = 0
    const tick = () => {
      turn += 1
      for (const pod of this.api.all(pods)) this.#advance(pod)
      if (turn % 20 === 0) this.#renew()
      this.loop.schedule({ delayUs: 50_000, label: 'kubelets', run: tick })
    }
    tick()
  }

  #advance(pod: Pod): void {
    const { name, namespace, deletionTimestamp, finalizers } = pod.metadata
    const nodeName = pod.spec.nodeName
    if (nodeName !== undefined && this.deadNodes.has(nodeName)) return
    if (deletionTimestamp !== undefined && (finalizers ?? []).length === 0) {
      this.api.remove(pods, namespace, name)
      return
    }
    if (nodeName === undefined) {
      const node = this.#pickNode(pod)
      if (node)
        this.api.change(pods, namespace, name, (known) => ({
          ...known,
          spec: { containers: [], ...known.spec, nodeName: node },
        }))
      return
    }
    if (pod.status.phase === undefined || pod.status.phase === 'Pending') {
      this.#setPhase(pod, 'Running')
    } else if (pod.status.phase === 'Running') {
      const outcome = this.outcomeOf(pod)
      if (outcome) this.#setPhase(pod, outcome)
    }
  }

  #setPhase(pod: Pod, phase: string): void {
    const now = formatApiTime(this.store.platform.clock.wallMs())
    const ready = phase === 'Running' ? 'True' : 'False'
    const ip = `10.0.0.${(this.#numberOf(pod) % 250) + 1}`
    this.api.change(pods, pod.metadata.namespace, pod.metadata.name, (known) => ({
      ...known,
      status: {
        ...known.status,
        phase,
        podIP: ip,
        podIPs: [{ ip }],
        startTime: now,
        conditions: [{ type: 'Ready', status: ready, lastTransitionTime: now }],
      },
    }))
  }

  /** Counts pods in the order in which they are seen. */
  #numberOf({ metadata: { uid } }: Pod): number {
    const number = this.#podNumbers.get(uid) ?? this.#podNumbers.size
    this.#podNumbers.set(uid, number)
    return number
  }

  #pickNode(pod: Pod): string | undefined {
    const candidates = this.api
      .all(nodes)
      .filter((node) => !this.deadNodes.has(node.metadata.name) && isSchedulable(node))
    return candidates[this.#numberOf(pod) % Math.max(candidates.length, 1)]?.metadata.name
  }

  /** Restores the Ready condition, as a kubelet does after its node was marked Unknown. */
  #reportReady(name: string): void {
    const node = this.api.get(nodes, undefined, name)
    if (!node || isNodeReady(node)) return
    const conditions = [{ type: 'Ready', status: 'True', lastHeartbeatTime: formatApiTime(this.nowMs) }]
    this.api.set(nodes, { ...node, status: { ...node.status, conditions } })
  }

  #renew(): void {
    for (const { metadata } of this.api.all(nodes)) {
      const { name } = metadata
      if (this.deadNodes.has(name)) continue
      this.#reportReady(name)
      const renewTime = String(this.nowMs)
      const spec = { holderIdentity: name, renewTime }
      this.api.set(leases, {
        apiVersion: 'coordination.k8s.io/v1',
        kind: 'Lease',
        metadata: { name, namespace: 'kube-node-lease' },
        spec,
      })
    }
  }
}

function isSchedulable(node: Node): boolean {
  return !node.spec.unschedulable && !node.spec.taints?.some(({ effect }) => effect !== 'PreferNoSchedule')
}

export function testNamespace(name: string): Unsaved<Namespace> {
  return {
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name },
    spec: { finalizers: ['kubernetes'] },
    status: { phase: 'Active' },
  }
}
