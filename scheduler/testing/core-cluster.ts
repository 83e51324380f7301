/** One `SchedulerCore` on the model API, in virtual time, with delayed informers and failing bindings. */
import { nodes } from '../../lib/api/core/node.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { pods } from '../../lib/api/core/pod.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { nothingSelector, type Selector } from '../../lib/api/meta/selector.ts'
import { conflict } from '../../lib/api/meta/status.ts'
import type { Node, Persisted, Pod } from '../../lib/api/persisted.ts'
import { csiNodes } from '../../lib/api/storage/csi-node.ts'
import { storageClasses } from '../../lib/api/storage/storage-class.ts'
import { type ApiObject, Cache } from '../../lib/client/index.ts'
import { TestWorld } from '../../lib/client/testing/world.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { PodInfo } from '../cache/pod-info.ts'
import { feedCore } from '../cluster-events.ts'
import { defaultSchedulerSettings } from '../configuration/plugin-selection.ts'
import { createSchedulerApi, type SchedulingEventText, type SchedulerApi } from '../scheduler-api.ts'
import { SchedulerCore } from '../scheduler-core.ts'
import { StorageView } from '../storage-view.ts'
import { emptyStorage } from './empty-storage.ts'

/** The injected outcome of a bind request. */
export type BindResult = 'ok' | 'refused' | 'lost before' | 'lost after' | 'hangs'

export class SchedulerTestCluster extends TestWorld {
  readonly platform = this.store.platform
  readonly core: SchedulerCore
  readonly events: { readonly pod: string; readonly event: SchedulingEventText }[] = []
  readonly bindings: { readonly pod: string; readonly nodeName: string }[] = []
  readonly storage = emptyStorage()
  /** The delay of pod events. Other informers have none. */
  informerDelayMs = 1
  /** How long an assigned pod takes to terminate. */
  graceMs = 0
  /** Whether the scheduling loop has exited. */
  hasEnded = false
  outcomeOf: () => BindResult = () => 'ok'
  /** Runs before each deletion, and can refuse it by throwing. */
  onRemove: () => void = () => {}
  selectorOf: (pod: PodInfo) => Selector = () => nothingSelector
  readonly #stop = new AbortController()
  /** Pending requests, pod terminations and informer events. */
  #inFlight = 0

  constructor(seed = 1n, settings = defaultSchedulerSettings()) {
    super(seed, 's1')
    const caches = { nodes: new Cache<Node>(), pods: new Cache<Pod>(), storage: this.storage }
    this.core = new SchedulerCore({
      updateCaches: () => new Promise((resolve) => this.#later(this.informerDelayMs, resolve)),
      platform: this.platform,
      api: this.#schedulerApi(),
      settings,
      listers: {
        disruptionBudgets: () => [],
        defaultSelector: (pod) => this.selectorOf(pod),
        namespaceLabels: () => ({}),
        storage: new StorageView(this.storage),
      },
      findPod: (namespace, name) => caches.pods.get(namespace, name),
    })
    feedCore(this.core, caches)
    this.#inform(pods, caches.pods, (apply) => this.#later(this.informerDelayMs, apply))
    this.#inform(nodes, caches.nodes)
    this.#inform(persistentVolumeClaims, this.storage.claims)
    this.#inform(persistentVolumes, this.storage.volumes)
    this.#inform(storageClasses, this.storage.classes)
    this.#inform(csiNodes, this.storage.csiNodes)
    void this.core.run(this.#stop.signal).then(() => {
      this.hasEnded = true
    })
  }

  setNode(node: Node): void {
    this.api.set(nodes, node)
  }

  setPod(pod: Pod): void {
    this.api.set(pods, pod)
  }

  removePod(namespace: string, name: string): void {
    this.api.remove(pods, namespace, name)
  }

  pod(name: string): Pod | undefined {
    return this.api.get(pods, 'default', name)
  }

  pods(): readonly Pod[] {
    return this.api.all(pods)
  }

  nodeOf(name: string): string | undefined {
    return this.pod(name)?.spec.nodeName
  }

  messagesOf(name: string, reason = 'FailedScheduling'): readonly string[] {
    return this.events
      .filter(({ pod, event }) => pod === `default/${name}` && event.reason === reason)
      .map(({ event }) => event.message)
  }

  /** Advances virtual time until no pod is active, in backoff or in flight. Throws after ten minutes. */
  runUntilIdle(): Promise<void> {
    const isIdle = (): boolean => {
      const { active, backoff, inFlight } = this.core.queue.lengths
      return this.#inFlight + active + backoff + inFlight === 0
    }
    return this.until(isIdle, 'the queue is empty', 600_000, 100)
  }

  /** @throws Error if the scheduler has crashed */
  async close(): Promise<void> {
    this.#stop.abort(new Error('the test has ended'))
    await this.run(1)
    if (this.violations.length > 0) throw new Error(JSON.stringify(this.violations))
  }

  #later(delayMs: number, then: () => void): void {
    this.#inFlight += 1
    this.platform.clock.setTimer(delayMs, () => {
      this.#inFlight -= 1
      then()
    })
  }

  #inform<T extends ApiObject>(
    kind: Kind<T>,
    cache: Cache<Persisted<T>>,
    deliver = (apply: () => void): void => apply(),
  ): void {
    this.api.objects.onChangeOf(kind, ({ before, after }) =>
      deliver(() => cache.apply({ type: after ? 'MODIFIED' : 'DELETED', object: trusted(after ?? before) })),
    )
  }

  #schedulerApi(): SchedulerApi {
    const real = createSchedulerApi(this.api.client, ({ metadata }, event) =>
      this.events.push({ pod: `${metadata.namespace}/${metadata.name}`, event }),
    )
    const flight = () => new Promise<void>((resolve) => this.#later(1, resolve))
    return {
      ...real,
      bind: async (pod, nodeName, signal) => {
        const result = this.outcomeOf()
        if (result === 'hangs') await sleep(this.platform.clock, 3_600_000, signal)
        await flight()
        if (result === 'refused') throw conflict(pods, pod.name, 'no luck')
        if (result !== 'lost before') {
          await real.bind(pod, nodeName, signal)
          this.bindings.push({ pod: pod.key, nodeName })
        }
        if (result !== 'ok')
          throw new NetworkError({ code: 'ECONNRESET', message: 'cut', maybeDelivered: true })
      },
      patchStatus: (pod, change, signal) => flight().then(() => real.patchStatus(pod, change, signal)),
      remove: async (pod, condition, signal) => {
        await flight()
        this.onRemove()
        await real.remove(pod, condition, signal)
        this.#later(this.graceMs, () => this.removePod(pod.namespace, pod.name))
      },
    }
  }
}
