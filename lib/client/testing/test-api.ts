/** The model API for unit tests: without latency or random faults, and with a way to arrange any state. */
import { kindCatalog } from '../../api/catalog.ts'
import type { Kind, KubeObject } from '../../api/kind.ts'
import { deepClone, trusted } from '../../api/meta/json.ts'
import { anyKind } from '../../api/meta/kind-definition.ts'
import { apiVersionOf } from '../../api/meta/owner.ts'
import { withSpecAndStatus } from '../../api/meta/spec-and-status.ts'
import { expired } from '../../api/meta/status.ts'
import { formatApiTime } from '../../api/meta/time.ts'
import type { Persisted } from '../../api/persisted.ts'
import { priorityClasses } from '../../api/scheduling/priority-class.ts'
import type { Clock } from '../../platform/clock.ts'
import { NetworkError } from '../../platform/network.ts'
import { seededRandom } from '../../platform/random.ts'
import type {
  ComponentClient,
  ApiObject,
  DeleteCallOptions,
  WatchEvent,
  WatchOptions,
  WatchStream,
} from '../api-client.ts'
import { objectKey } from '../informer.ts'
import { type ApiBackend, type Collection, clientOfBackend, type ApiWrite } from '../model/api-backend.ts'
import { emptyClient } from '../model/discovery.ts'
import { ModelApi } from '../model/model-api.ts'
import { ObjectLog } from '../model/object-log.ts'
import { ModelSelection } from '../model/read-model.ts'

const origin = { author: 'user', process: 'test' }

export class TestApi {
  readonly objects: ObjectLog
  /** The served kinds. */
  kinds: readonly Kind[] = kindCatalog
  /** Makes every call of `client` fail with ECONNREFUSED. */
  isDown = false
  /** By resource, the error of its new lists and watches. */
  readonly readErrors = new Map<string, Error>()
  readonly client: ComponentClient
  readonly #model: ModelApi
  readonly #clock: Clock
  readonly #silenced: string[] = []

  constructor(clock: Clock) {
    this.#clock = clock
    this.objects = new ObjectLog(() => clock.monotonicMs())
    this.#model = new ModelApi({ clock, random: seededRandom(1n) }, this.objects)
    this.client = clientOfBackend(this.backend, () => origin, emptyClient)
    // Mirror pods name this class, which every cluster has.
    const metadata = { name: 'system-node-critical' }
    this.set(priorityClasses, {
      apiVersion: 'scheduling.k8s.io/v1',
      kind: 'PriorityClass',
      metadata,
      value: 2_000_001_000,
    })
  }

  get version(): number {
    return this.objects.revision
  }

  get backend(): ApiBackend {
    const call = async <T>(serve: (model: ModelApi) => T): Promise<T> => {
      if (!this.isDown) return serve(this.#model)
      throw new NetworkError({ code: 'ECONNREFUSED', message: 'the API is down', maybeDelivered: false })
    }
    const read = <T>({ kind }: Collection, serve: (model: ModelApi) => T): Promise<T> => {
      const error = this.readErrors.get(kind.resource)
      return error ? Promise.reject(error) : call(serve)
    }
    return {
      get: (collection, name, options) => call((model) => model.get(collection, name, options)),
      list: (collection, options) =>
        read(collection, (model) => model.list(collection, options, this.version)),
      watch: (collection, options) => read(collection, () => this.#watch(collection, options)),
      write: (write) => call((model) => (write.subresource === 'token' ? this.#token() : model.write(write))),
    }
  }

  all<T extends ApiObject>(kind: Kind<T>): readonly Persisted<T>[] {
    return this.objects.list(kind)
  }

  get<T extends ApiObject>(
    kind: Kind<T>,
    namespace: string | undefined,
    name: string,
  ): Persisted<T> | undefined {
    return this.objects.get(kind, objectKey(namespace, name))
  }

  /** Creates or replaces an object, status included, with defaults but without admission or validation. */
  set<T extends ApiObject>(kind: Kind<T>, object: T): Persisted<T> {
    const { name = '', namespace = kind.namespaced ? 'default' : undefined } = object.metadata
    const known = this.get(kind, namespace, name)?.metadata ?? {
      uid: `uid-${this.version}`,
      generation: 1,
      creationTimestamp: formatApiTime(this.#clock.wallMs()),
    }
    const given = anyKind(kind).setDefaults(trusted(JSON.parse(JSON.stringify(object))))
    const metadata = deepClone({ ...known, ...object.metadata, namespace })
    const apiVersion = given.apiVersion || apiVersionOf(kind)
    return trusted(
      this.#record(
        kind,
        objectKey(namespace, name),
        withSpecAndStatus({ ...given, apiVersion, kind: kind.kind, metadata }),
      ),
    )
  }

  /** Replaces an object with the result of `change`. */
  change<T extends ApiObject>(
    kind: Kind<T>,
    namespace: string | undefined,
    name: string,
    change: (object: T) => T,
  ): T {
    const known = this.get(kind, namespace, name)
    if (!known) throw new Error(`there is no ${kind.kind} ${name}`)
    return this.set(kind, change(known))
  }

  /** Removes an object at once, whatever its finalizers. */
  remove<T extends ApiObject>(kind: Kind<T>, namespace: string | undefined, name: string): void {
    if (this.get(kind, namespace, name)) this.#record(kind, objectKey(namespace, name), undefined)
  }

  /** Deletes an object as a user does. */
  delete<T extends ApiObject>(
    kind: Kind<T>,
    namespace: string | undefined,
    name: string,
    options: DeleteCallOptions = {},
  ): void {
    const request = { kind: anyKind(kind), namespace, name, options }
    const write: ApiWrite = {
      ...request,
      verb: 'delete',
      subresource: '',
      body: undefined,
      origin,
      outcome: 'pending',
    }
    this.#model.write(write)
  }

  /** The open watches of this kind deliver nothing more, and report no error. Later ones work. */
  silenceWatches({ storagePath }: Pick<Kind, 'storagePath'>): void {
    this.#silenced.push(storagePath)
  }

  /** Discards the history, so watches from older versions get 410. */
  compact(): void {
    this.#model.compactRevision = this.version
  }

  #record<T>(kind: Kind<T>, key: string, object: KubeObject | undefined): unknown {
    return this.objects.record({ kind: anyKind(kind), key, revision: this.version + 1, causes: [] }, object)
      .after
  }

  #token(): unknown {
    const expirationTimestamp = formatApiTime(this.#clock.wallMs() + 3_600_000)
    return { status: { token: `token-${this.version}`, expirationTimestamp } }
  }

  #watch(collection: Collection, options: WatchOptions): WatchStream<KubeObject> {
    const from = Number(options.resourceVersion)
    if (from < this.#model.compactRevision) throw expired(`too old resource version: ${from}`)
    const selection = new ModelSelection(this.objects, collection, options)
    const events: WatchEvent<KubeObject>[] = [...selection.eventsAfter(from)]
    if (options.resourceVersionMatch === 'CatchUp')
      events.push({ type: 'BOOKMARK', resourceVersion: String(this.version), isInitialEventsEnd: true })
    const silenced = (): number =>
      this.#silenced.filter((path) => path === collection.kind.storagePath).length
    const silencedBefore = silenced()
    let isOpen = true
    let wake = (): void => {}
    const unsubscribe = this.objects.onChangeOf(collection.kind, (change) => {
      if (silenced() > silencedBefore) return
      const event = selection.eventOf(change)
      if (event) events.push(event)
      wake()
    })
    const cancel = (): void => {
      isOpen = false
      unsubscribe()
      wake()
    }
    options.signal?.addEventListener('abort', cancel, { once: true })
    const read = async () => {
      while (events.length === 0 && isOpen)
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      return events.shift()
    }
    const requestBookmark = async (): Promise<number> => {
      if (silenced() === silencedBefore)
        events.push({ type: 'BOOKMARK', resourceVersion: String(this.version), isInitialEventsEnd: false })
      wake()
      return this.version
    }
    return { read, cancel, requestBookmark }
  }
}
