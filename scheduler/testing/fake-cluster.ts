/**
 * A fake cluster for one `SchedulerCore`, in virtual time: a pod store that rejects second bindings, delayed
 * informers, and injectable bind failures.
 */
import { conflict, notFound } from '../../api/meta/status.ts'
import type { Node, Pod, PodDisruptionBudget } from '../../api/persisted.ts'
import type { PodCondition } from '../../api/types.ts'
import { nothing, type Selector } from '../../api/meta/selector.ts'
import { type ApiObject, Cache } from '../../client/index.ts'
import { NetworkError } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { sleep } from '../../platform/clock.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import { feedCore } from '../cluster-events.ts'
import { defaultSettings } from '../configuration/plugin-selection.ts'
import type { SchedulerSettings } from '../configuration/settings.ts'
import type { EventText, SchedulerApi, StatusChange } from '../scheduler-api.ts'
import { SchedulerCore } from '../scheduler-core.ts'
import { StorageView } from '../storage-view.ts'
import { emptyStorage } from './empty-storage.ts'

const subject = { group: '', resource: 'pods' }

/** The injected outcome of a bind request. */
export type FakeBindResult = 'ok' | 'refused' | 'lost before' | 'lost after' | 'hangs'

export class FakeCluster {
  readonly platform: Platform
  readonly core: SchedulerCore
  readonly events: { readonly pod: string; readonly event: EventText }[] = []
  readonly bindings: { readonly pod: string; readonly nodeName: string }[] = []
  readonly budgets: PodDisruptionBudget[] = []
  readonly nodeCache = new Cache<Node>()
  readonly podCache = new Cache<Pod>()
  readonly storage = emptyStorage()
  /** The delay of informer events. */
  informerDelayMs = 1
  /** How long an assigned pod takes to terminate. */
  graceMs = 0
  /** Whether the scheduling loop has exited. */
  hasEnded = false
  outcomeOf: () => FakeBindResult = () => 'ok'
  selectorOf: (pod: PodInfo) => Selector = () => nothing
  readonly #server = new Map<string, Pod>()
  readonly #stop = new AbortController()
  #revision = 0
  /** Pending requests, pod terminations and informer events. */
  #inFlight = 0

  readonly #run: (durationMs: number) => Promise<void>

  /** `run` advances virtual time. */
  constructor(options: {
    readonly platform: Platform
    readonly run: (durationMs: number) => Promise<void>
    readonly settings?: SchedulerSettings
  }) {
    this.platform = options.platform
    this.#run = options.run
    this.core = new SchedulerCore({
      platform: this.platform,
      api: this.#api(),
      settings: options.settings ?? defaultSettings(),
      listers: {
        disruptionBudgets: () => this.budgets,
        defaultSelector: (pod) => this.selectorOf(pod),
        namespaceLabels: () => ({}),
        storage: new StorageView(this.storage),
      },
      findPod: (namespace, name) => this.podCache.get(namespace, name),
    })
    feedCore(this.core, { nodes: this.nodeCache, pods: this.podCache, storage: this.storage })
    void this.core.run(this.#stop.signal).then(() => {
      this.hasEnded = true
    })
  }

  setNode(node: Node): void {
    this.nodeCache.apply({ type: 'ADDED', object: this.#stamped(node) })
  }

  removeNode(name: string): void {
    const node = this.nodeCache.get(undefined, name)
    if (node) this.nodeCache.apply({ type: 'DELETED', object: node })
  }

  /** Creates or replaces a pod on the server. */
  setPod(pod: Pod): void {
    const stamped = this.#stamped(pod)
    this.#server.set(`${pod.metadata.namespace}/${pod.metadata.name}`, stamped)
    this.#report('MODIFIED', stamped)
  }

  removePod(namespace: string, name: string): void {
    const pod = this.#server.get(`${namespace}/${name}`)
    if (pod === undefined) return
    this.#server.delete(`${namespace}/${name}`)
    this.#report('DELETED', this.#stamped(pod))
  }

  pod(name: string, namespace = 'default'): Pod | undefined {
    return this.#server.get(`${namespace}/${name}`)
  }

  pods(): readonly Pod[] {
    return Array.from(this.#server.values())
  }

  nodeOf(name: string): string | undefined {
    return this.pod(name)?.spec?.nodeName
  }

  messagesOf(name: string, reason = 'FailedScheduling'): readonly string[] {
    return this.events
      .filter(({ pod, event }) => pod === `default/${name}` && event.reason === reason)
      .map(({ event }) => event.message)
  }

  async run(durationMs: number): Promise<void> {
    await this.#run(durationMs)
  }

  /** Advances virtual time until no pod is active, in backoff or in flight. Throws after ten minutes. */
  async runUntilIdle(): Promise<void> {
    const endMs = this.platform.clock.monotonicMs() + 600_000
    while (!this.#isIdle()) {
      if (this.platform.clock.monotonicMs() > endMs)
        throw new Error(`still busy after ten minutes: ${JSON.stringify(this.core.queue.lengths)}`)
      await this.#run(100)
    }
  }

  async close(): Promise<void> {
    this.#stop.abort(new Error('the test has ended'))
    await this.#run(1)
  }

  #isIdle(): boolean {
    const { active, backoff, inFlight } = this.core.queue.lengths
    return this.#inFlight + active + backoff + inFlight === 0
  }

  #later(delayMs: number, then: () => void): void {
    this.#inFlight += 1
    this.platform.clock.setTimer(delayMs, () => {
      this.#inFlight -= 1
      then()
    })
  }

  /** Stores an object in a `storage` cache. @throws Conflict on a stale resourceVersion */
  put<T extends ApiObject>(cache: Cache<T>, object: T): void {
    const { namespace, name = '', resourceVersion } = object.metadata
    const known = cache.get(namespace, name)
    if (known && resourceVersion && resourceVersion !== known.metadata.resourceVersion)
      throw conflict(subject, name, 'the object has been modified')
    cache.apply({ type: 'MODIFIED', object: this.#stamped(object) })
  }

  #stamped<T extends ApiObject>(object: T): T {
    this.#revision += 1
    return { ...object, metadata: { ...object.metadata, resourceVersion: String(this.#revision) } }
  }

  #report(type: 'MODIFIED' | 'DELETED', object: Pod): void {
    this.#later(this.informerDelayMs, () => this.podCache.apply({ type, object }))
  }

  #find(pod: PodInfo): Pod {
    const found = this.#server.get(pod.key)
    if (found === undefined || found.metadata.uid !== pod.uid) throw notFound(subject, pod.name)
    return found
  }

  #bind(pod: PodInfo, nodeName: string): void {
    const found = this.#find(pod)
    if (found.spec?.nodeName) {
      throw conflict(
        subject,
        pod.name,
        `pod ${pod.name} is already assigned to node "${found.spec.nodeName}"`,
      )
    }
    this.bindings.push({ pod: pod.key, nodeName })
    this.setPod({ ...found, spec: { ...found.spec, containers: found.spec?.containers ?? [], nodeName } })
  }

  #patch(pod: PodInfo, change: StatusChange): void {
    const found = this.#find(pod)
    const others = (found.status?.conditions ?? []).filter(({ type }) => type !== change.condition?.type)
    const conditions: readonly PodCondition[] = change.condition ? [...others, change.condition] : others
    const nominatedNodeName = change.nominatedNodeName ?? found.status?.nominatedNodeName
    this.setPod({ ...found, status: { ...found.status, conditions, nominatedNodeName } })
  }

  #api(): SchedulerApi {
    const flight = () => new Promise<void>((resolve) => this.#later(1, resolve))
    return {
      bind: async (pod, nodeName, signal) => {
        const bindResult = this.outcomeOf()
        if (bindResult === 'hangs') await sleep(this.platform.clock, 3_600_000, signal)
        await flight()
        if (bindResult === 'refused') throw conflict(subject, pod.name, 'no luck')
        if (bindResult !== 'lost before') this.#bind(pod, nodeName)
        if (bindResult !== 'ok')
          throw new NetworkError({ code: 'ECONNRESET', message: 'cut', maybeDelivered: true })
      },
      get: async (pod) => {
        await flight()
        return this.#find(pod)
      },
      patchStatus: async (pod, change) => {
        await flight()
        this.#patch(pod, change)
      },
      remove: async (pod) => {
        await flight()
        const found = this.#find(pod)
        if (this.graceMs === 0) this.removePod(pod.namespace, pod.name)
        else {
          this.setPod({
            ...found,
            metadata: { ...found.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' },
          })
          this.#later(this.graceMs, () => this.removePod(pod.namespace, pod.name))
        }
      },
      updateVolume: async (volume) => {
        await flight()
        this.put(this.storage.volumes, volume)
      },
      updateClaim: async (claim) => {
        await flight()
        this.put(this.storage.claims, claim)
      },
      event: (pod, event) => this.events.push({ pod: pod.key, event }),
    }
  }
}
