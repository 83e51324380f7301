/**
 * Registers the Node and maintains its status and Lease. The Lease is renewed every 10 s. The status is
 * computed every 10 s, and written when it changes or every 5 minutes.
 * Source: kubelet `kubelet_node_status.go`, `pkg/util/nodelease`.
 */
import { leases } from '../../lib/api/coordination/lease.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { ApiError, isAlreadyExists, isConflict, isNotFound } from '../../lib/api/meta/status.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { Lease } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, formatMicroTime, livenessClock, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { Backoff, backoffs } from '../../lib/platform/timeouts/liveness.ts'
import { jitter, type Random } from '../../lib/platform/random.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { NodePressure } from '../eviction/thresholds.ts'
import { type KubeletConfig, samplingPeriodMsDefault } from '../kubelet-config.ts'
import type { NodeHost } from '../host/node-host.ts'
import type { KubeletPlatform } from '../platform.ts'
import {
  comparableStatus,
  type DeviceCounts,
  newNode,
  type NodeObservation,
  nodeLabelsOf,
  withNodeStatus,
} from './node-object.ts'

const leaseNamespace = 'kube-node-lease'
const leaseSeconds = 40
const renewMs = 10_000
const renewJitter = 0.04
const reportMs = 300_000

export interface NodeAgentOptions {
  readonly platform: KubeletPlatform
  readonly config: KubeletConfig
  readonly client: ComponentClient
  readonly host: NodeHost
  readonly tasks: TaskGroup
  readonly port: () => number
  readonly pressures: () => ReadonlySet<NodePressure>
  readonly diskFailure: () => string | undefined
  readonly devices: () => DeviceCounts | undefined
  readonly volumesInUse: () => readonly string[]
  /** The Node from the informer, which includes other writers' changes to capacity, labels and taints. */
  readonly watched: () => Node | undefined
  readonly onRegistered: () => void
}

export class NodeAgent {
  readonly #options: NodeAgentOptions
  readonly #random: Random
  #node: Node | undefined
  #lease: Lease | undefined
  /** Aborted to trigger a status update early. */
  #statusChanged = new AbortController()
  #reportedAtMs = 0
  /** The last status as it was sent, and as it was stored. */
  #reported: readonly unknown[] = []
  #isRegistered = false

  constructor(options: NodeAgentOptions) {
    this.#options = options
    this.#random = options.platform.random.fork(`node-agent/${options.config.nodeName}`)
  }

  /** The newest known version of the Node. */
  get node(): Node | undefined {
    const watched = this.#options.watched()
    const version = (node: Node | undefined) => Number(node?.metadata.resourceVersion ?? 0)
    return this.#node !== undefined && version(watched) > version(this.#node) ? watched : this.#node
  }

  /** Reads the Node from the apiserver, retrying until it succeeds. @throws the signal's reason */
  async fetch(signal: AbortSignal): Promise<Node> {
    const { client, config, platform } = this.#options
    for (;;) {
      try {
        this.#node = await client.resource(nodes).get(config.nodeName, { signal })
        return this.#node
      } catch (error) {
        if (signal.aborted) throw error
        platform.log.debug('failed to get the node; retrying', { error: messageOf(error) })
        await sleep(platform.clock, backoffs.reconnect.maxMs, signal)
      }
    }
  }

  /** Triggers an immediate status update. */
  notify(): void {
    this.#statusChanged.abort()
  }

  /**
   * Forces the next status write, even if the status is unchanged. That write fails because the Node is gone,
   * and the retry registers the Node again.
   */
  onNodeDeleted(): void {
    this.#reported = []
  }

  /** Runs until the task group closes. */
  start(): void {
    const { config, tasks, platform } = this.#options
    const { clock } = platform
    const statusMs = config.samplingPeriodMs ?? samplingPeriodMsDefault
    const polling = pollingClock(clock)
    const liveness = livenessClock(clock)
    tasks.run('node status', (signal) =>
      this.#repeat('node status', polling, signal, async () => {
        this.#statusChanged = new AbortController()
        await this.#syncStatus(signal)
        await withAnySignal([signal, this.#statusChanged.signal], (either) =>
          sleep(this.#options.pressures().size > 0 ? clock : polling, statusMs, either),
        ).catch(() => signal.throwIfAborted())
      }),
    )
    tasks.run('node lease', (signal) =>
      this.#repeat('node lease', liveness, signal, async () => {
        const renew = (): Promise<void> => this.#renew(signal)
        await (config.shared?.renewals.run(renew, signal) ?? renew())
        await sleep(liveness, jitter(this.#random, renewMs, renewJitter), signal)
      }),
    )
  }

  async #repeat(what: string, clock: Clock, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    const { log } = this.#options.platform
    const backoff = new Backoff(backoffs.costly)
    let reported = ''
    while (!signal.aborted) {
      try {
        await work()
        backoff.reset()
      } catch (error) {
        if (signal.aborted) return
        // Unlike an outage or a conflict, a refusal does not go away by itself, so the user must be told.
        const isRefused = error instanceof ApiError && [400, 401, 403, 413, 422].includes(error.code)
        const retryMs = backoff.nextMs()
        const isNews = isRefused && retryMs === backoffs.costly.maxMs && reported !== messageOf(error)
        if (isNews) reported = messageOf(error)
        log[isNews ? 'warn' : 'debug'](`failed to update the ${what}; retrying`, { error: messageOf(error) })
        await sleep(clock, jitter(this.#random, retryMs, 0.4), signal)
      }
    }
  }

  async #syncStatus(signal: AbortSignal): Promise<void> {
    const { client, config, platform } = this.#options
    const observation = await this.#observe()
    const resource = client.resource(nodes)
    const known = this.node ?? (await this.#register(observation, signal))
    const next = withNodeStatus(known, observation)
    const nowMs = platform.clock.monotonicMs()
    // The apiserver drops empty fields, so the stored status never equals the one that was sent. Each is
    // therefore compared with its own previous value.
    const isSame = deepEqual(this.#reported, [comparableStatus(next), comparableStatus(known)])
    if (this.#isRegistered && isSame && nowMs - this.#reportedAtMs < reportMs) return
    try {
      this.#node = await resource.updateStatus(next, { signal })
    } catch (error) {
      // The Node may have been modified or deleted, so the retry must not use the cached copy.
      this.#node = undefined
      sometimes('kubelet: a node update conflicts', isConflict(error))
      if (isConflict(error)) this.#node = await resource.get(config.nodeName, { signal })
      throw error
    }
    this.#reportedAtMs = nowMs
    this.#reported = [comparableStatus(next), comparableStatus(this.#node)]
    if (this.#isRegistered) return
    this.#isRegistered = true
    this.#options.onRegistered()
  }

  async #observe(): Promise<NodeObservation> {
    const { config, host, platform, port, volumesInUse } = this.#options
    const problem = host.network.problem() ?? this.#options.diskFailure()
    const [facts, runtime, images] = await Promise.all([
      host.facts(),
      host.runtime.info(),
      // Listing images fails while the runtime is down, which must not prevent reporting NotReady.
      problem === undefined ? host.images.list() : [],
    ])
    return {
      config,
      facts,
      pressures: this.#options.pressures(),
      runtime,
      images,
      devices: this.#options.devices(),
      problem,
      port: port(),
      volumesInUse: volumesInUse(),
      nowMs: platform.clock.wallMs(),
    }
  }

  /** Creates the Node, or updates the labels of an existing one. */
  async #register(observation: NodeObservation, signal: AbortSignal): Promise<Node> {
    const { client, config } = this.#options
    const resource = client.resource(nodes)
    const labels = nodeLabelsOf(config, observation.facts)
    try {
      return await resource.create(newNode(observation), { signal })
    } catch (error) {
      if (!isAlreadyExists(error)) throw error
    }
    const found = await resource.get(config.nodeName, { signal })
    const hasLabels = Object.entries(labels).every(([key, value]) => found.metadata.labels?.[key] === value)
    if (hasLabels) return found
    return await resource.update(
      { ...found, metadata: { ...found.metadata, labels: { ...found.metadata.labels, ...labels } } },
      { signal },
    )
  }

  async #renew(signal: AbortSignal): Promise<void> {
    const { client, config, platform } = this.#options
    const resource = client.resource(leases, leaseNamespace)
    const spec = {
      holderIdentity: config.nodeName,
      leaseDurationSeconds: leaseSeconds,
      renewTime: formatMicroTime(platform.clock.wallMs()),
    }
    const { nodeName: name } = config
    // The Lease may be created before the Node, and the Node may be recreated, so every renewal sets the
    // owner.
    const uid = this.node?.metadata.uid
    const owner =
      uid === undefined ? {} : { ownerReferences: [{ apiVersion: 'v1', kind: 'Node', name, uid }] }
    const lease: Lease = {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata: { name, namespace: leaseNamespace, ...this.#lease?.metadata, ...owner },
      spec: { ...this.#lease?.spec, ...spec },
    }
    try {
      this.#lease =
        this.#lease === undefined
          ? await resource.create(lease, { signal })
          : await resource.update(lease, { signal })
    } catch (error) {
      // Updating a deleted Lease is also a conflict, in which case the get fails and the retry creates it.
      if (isConflict(error) || isNotFound(error)) this.#lease = undefined
      if (isConflict(error) || isAlreadyExists(error)) this.#lease = await resource.get(name, { signal })
      throw error
    }
  }
}
