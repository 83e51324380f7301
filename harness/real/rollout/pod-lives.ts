/** Records when each pod of an application became ready, was an endpoint, was told to stop, and ended. */
import { clientOver } from '../../../cluster/library/clients/connection.ts'
import { events } from '../../../lib/api/core/event.ts'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { recordSignalsAnnotation, signalReasons } from '../../../lib/api/core/test-annotations.ts'
import { endpointSlices } from '../../../lib/api/discovery/endpoint-slice.ts'
import type { EndpointSlice, Pod } from '../../../lib/api/persisted.ts'
import type { Event } from '../../../lib/api/types.ts'
import { type ComponentClient, createInformers } from '../../../lib/client/index.ts'
import type { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import type { ContainerStop, OpenSpan, PodLife } from '../../../lib/trace/step-chart.ts'
import { replicaKey } from '../application/pod-observer.ts'
import { type ApplicationSite, ownAmong } from './site.ts'

/** The times are those at which the watches delivered the changes, because the API has only whole seconds. */
export class PodLives {
  readonly #site: ApplicationSite
  readonly #client: ComponentClient
  readonly #nowMs: () => number
  /** By UID. */
  readonly #lives = new Map<string, PodLife>()

  constructor(site: ApplicationSite, nowMs: () => number) {
    this.#site = site
    this.#client = clientOver(site.internals.platform, site.internals.send)
    this.#nowMs = nowMs
  }

  get all(): readonly PodLife[] {
    return [...this.#lives.values()]
  }

  /** Records until `tasks` is closed. Resolves when the present state is known. */
  async watch(tasks: TaskGroup): Promise<void> {
    const { internals, namespace, selector } = this.#site
    const informers = createInformers(internals.platform, this.#client, tasks)
    const sources = {
      pods: informers.for(pods, { namespace, labelSelector: selector }),
      slices: informers.for(endpointSlices, { namespace, labelSelector: `!${replicaKey}` }),
      events: informers.for(events, { namespace }),
    }
    informers.start()
    await internals.track(informers.waitForSync(internals.closed))
    const noteSlices = (): void => this.#noteEndpoints(sources.slices.stale.list())
    const noteEvent = (event: Event): void => this.#noteEvent(event)
    sources.pods.stale.onChange({
      add: (pod) => {
        this.#add(pod)
        noteSlices()
        tasks.run('annotating a pod', (signal) => this.#adopt(pod, signal))
      },
      update: (_, pod) => this.#notePod(pod),
      delete: (pod) => {
        this.#notePod(pod)
        this.#change(pod.metadata.uid, (life) => ({
          goneMs: this.#nowMs(),
          ready: this.#toggled(life.ready, false),
          primary: this.#toggled(life.primary, false),
        }))
      },
    })
    sources.slices.stale.onChange({ add: noteSlices, update: noteSlices, delete: noteSlices })
    sources.events.stale.onChange({ add: noteEvent, update: (_, event) => noteEvent(event) })
  }

  /** `uids` are all pods that have just passed the user's check for the primary. */
  notePrimaries(uids: readonly string[]): void {
    for (const uid of this.#lives.keys())
      this.#change(uid, ({ primary, goneMs }) => ({
        primary: this.#toggled(primary, goneMs === undefined && uids.includes(uid)),
      }))
  }

  #add(pod: Pod): void {
    const containers = pod.spec.containers
    const mounted = containers.flatMap(({ volumeMounts = [] }) => volumeMounts.map(({ name }) => name))
    this.#lives.set(pod.metadata.uid, {
      name: pod.metadata.name,
      createdMs: this.#nowMs(),
      hasReadinessProbe: containers.some(({ readinessProbe }) => readinessProbe),
      hasClaim: (pod.spec.volumes ?? []).some(
        ({ name, persistentVolumeClaim }) => persistentVolumeClaim && mounted.includes(name),
      ),
      hasPreStop: containers.some(({ lifecycle }) => lifecycle?.preStop),
      graceMs: 1000 * pod.spec.terminationGracePeriodSeconds,
      ready: [],
      endpoints: [],
      primary: [],
      containers: containers.map(({ name }) => ({ name })),
    })
    this.#notePod(pod)
  }

  /** Forgets a pod of somebody else, and asks the kubelet to record the signals of any other. */
  async #adopt(pod: Pod, signal: AbortSignal): Promise<void> {
    const { namespace, name, uid } = pod.metadata
    const patch = { metadata: { annotations: { [recordSignalsAnnotation]: '' } } }
    try {
      if ((await ownAmong(this.#site, [pod])).length === 0) this.#lives.delete(uid)
      else await this.#client.resource(pods, namespace).patch(name, patch, { type: 'merge', signal })
    } catch {
      // The pod may be gone. Otherwise the page only lacks its signals.
    }
  }

  #notePod(pod: Pod): void {
    const { uid, deletionTimestamp } = pod.metadata
    this.#change(uid, ({ ready }) => ({
      node: pod.spec.nodeName,
      ready: this.#toggled(ready, isPodReady(pod)),
    }))
    if (deletionTimestamp === undefined) return
    this.#change(uid, ({ deletedMs = this.#nowMs() }) => ({ deletedMs }))
    for (const { name, state } of pod.status.containerStatuses ?? [])
      if (state?.terminated)
        this.#noteStop(uid, name, { exitMs: this.#nowMs(), exitCode: state.terminated.exitCode })
  }

  #noteEvent({ involvedObject: { uid = '', fieldPath = '' }, reason, message }: Event): void {
    // A container that fails its liveness probe is stopped too.
    if (this.#lives.get(uid)?.deletedMs === undefined) return
    const container = /\{(.*)\}/.exec(fieldPath)?.[1]
    if (reason === 'FailedPreStopHook') this.#change(uid, () => ({ hookFailure: message }))
    if (reason === signalReasons.stop)
      this.#noteStop(uid, container, { signal: message, signalMs: this.#nowMs() })
    if (reason === signalReasons.kill) this.#noteStop(uid, container, { killedMs: this.#nowMs() })
  }

  /** Keeps what was noted earlier. */
  #noteStop(uid: string, name: string | undefined, facts: Omit<ContainerStop, 'name'>): void {
    this.#change(uid, ({ containers }) => ({
      containers: containers.map((one) => (one.name === name ? { ...facts, ...one } : one)),
    }))
  }

  #noteEndpoints(slices: readonly EndpointSlice[]): void {
    const proxied = slices.filter(
      ({ metadata }) => metadata.labels?.['service.kubernetes.io/headless'] === undefined,
    )
    for (const uid of this.#lives.keys()) {
      const current = proxied
        .filter(({ endpoints }) =>
          endpoints?.some((one) => one.targetRef?.uid === uid && one.conditions?.ready),
        )
        .map(({ metadata }) => `${metadata.labels?.['kubernetes.io/service-name']}`)
      this.#change(uid, ({ endpoints }) => ({
        endpoints: [...new Set([...endpoints.map(({ service }) => service), ...current])].flatMap(
          (service) => {
            const own = endpoints.filter((span) => span.service === service)
            return this.#toggled(own, current.includes(service)).map((span) => ({ ...span, service }))
          },
        ),
      }))
    }
  }

  /** Opens or closes the last span, so that it is open if `isOn`. */
  #toggled(spans: readonly OpenSpan[], isOn: boolean): readonly OpenSpan[] {
    const last = spans.at(-1)
    if (last === undefined || last.endMs !== undefined)
      return isOn ? [...spans, { startMs: this.#nowMs() }] : spans
    return isOn ? spans : spans.with(-1, { ...last, endMs: this.#nowMs() })
  }

  #change(uid: string, fieldsOf: (life: PodLife) => Partial<PodLife>): void {
    const life = this.#lives.get(uid)
    if (life) this.#lives.set(uid, { ...life, ...fieldsOf(life) })
  }
}
