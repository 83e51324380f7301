/** What the small operators share: one custom resource, cached reads, and writes that are safe by default. */
import { trusted } from '../../../lib/api/meta/json.ts'
import { ApiError } from '../../../lib/api/meta/status.ts'
import type { Informer } from '../../../lib/client/informer.ts'
import {
  type ApiObject,
  type ControllerContext,
  type Resource,
  resources,
} from '../../../cli/exports/index.ts'
import { type DatabaseObject, databases } from './database.fixture.ts'

export type OperatorResource = Resource<ApiObject>
export type Reconcile = (pass: ReconcilePass, hasBug: boolean) => Promise<unknown>

const { statefulSets, persistentVolumeClaims: claims, pods } = resources
const labels = { app: 'db' }

/** Reconciles after every event. An API error is retried, and any other error ends the process. */
export async function runOperator(
  context: ControllerContext,
  watches: readonly OperatorResource[],
  reconcile: (pass: ReconcilePass) => Promise<unknown>,
  namespace = 'default',
): Promise<never> {
  const caches = new Map<OperatorResource, Informer<ApiObject>>()
  for (const kind of [databases, ...watches])
    caches.set(kind, await context.informer<ApiObject>(kind, { namespace }))
  return new Promise((_, exit) => {
    const queue = context.workQueue(async () => {
      const database = caches.get(databases)?.get(namespace, 'db')
      try {
        if (database) await reconcile(new ReconcilePass(context, caches, trusted(database)))
      } catch (error) {
        if (error instanceof ApiError) throw error
        exit(error)
      }
    })
    const enqueue = (): void => queue.add('db')
    for (const cache of caches.values()) cache.onChange({ add: enqueue, update: enqueue, delete: enqueue })
  })
}

/** One reconciliation. */
export class ReconcilePass {
  database: DatabaseObject
  readonly #client: ControllerContext['client']
  readonly #caches: ReadonlyMap<OperatorResource, Informer<ApiObject>>

  constructor(
    { client }: ControllerContext,
    caches: ReadonlyMap<OperatorResource, Informer<ApiObject>>,
    database: DatabaseObject,
  ) {
    this.database = database
    this.#client = client
    this.#caches = caches
  }

  get spec(): DatabaseObject['spec'] {
    return this.database.spec
  }

  get status(): NonNullable<DatabaseObject['status']> {
    return this.database.status ?? {}
  }

  get podSpec(): object {
    return { containers: [{ name: 'db', image: this.spec.image }] }
  }

  list<T extends ApiObject>(kind: Resource<T>): readonly T[] {
    return trusted(this.#caches.get(kind)?.list())
  }

  get<T extends ApiObject>(kind: Resource<T>, name = 'db'): T | undefined {
    return this.list(kind).find(({ metadata }) => metadata.name === name)
  }

  /** Reads from the server instead of the cache. */
  read(kind: OperatorResource, name: string): Promise<ApiObject | undefined> {
    return this.#api(kind).get(name).catch(ignoring(404))
  }

  /** Creates the object unless it is cached, or the Database has changed in the meantime. */
  async ensure(
    kind: OperatorResource,
    name: string,
    fields: object = {},
    metadata: object = {},
  ): Promise<void> {
    if (this.get(kind, name) || !(await this.#isCurrent())) return
    const {
      apiVersion,
      metadata: { uid = '' },
    } = this.database
    const ownerReferences = [{ apiVersion, kind: 'Database', name: 'db', uid }]
    await this.#api(kind)
      .create({ ...fields, metadata: { ...metadata, name, ownerReferences } })
      .catch(ignoring(409))
  }

  /** Fails with a conflict if `object` is outdated. */
  update(
    kind: OperatorResource,
    { metadata: { name = '', resourceVersion } }: ApiObject,
    fields: Readonly<Record<string, object>>,
  ): Promise<ApiObject> {
    const patch = { ...fields, metadata: { ...fields.metadata, resourceVersion } }
    return this.#api(kind).patch(name, patch, { type: 'merge', subresource: fields.status && 'status' })
  }

  async setStatus(status: ReconcilePass['status']): Promise<void> {
    if (Object.entries(status).every(([key, value]) => this.status[key] === value)) return
    this.database = trusted(await this.update(databases, this.database, { status }))
  }

  /** With `isByName`, it deletes whichever object has that name now. */
  async remove(
    kind: OperatorResource,
    object: ApiObject | undefined,
    { isByName = false } = {},
  ): Promise<void> {
    if (object === undefined || object.metadata.deletionTimestamp) return
    if (!isByName && !(await this.#isCurrent())) return
    const { name = '', uid } = object.metadata
    await this.#api(kind)
      .delete(name, isByName ? {} : { preconditions: { uid } })
      .catch(ignoring(404))
  }

  /** Keeps a finalizer on the Database. Returns whether the Database is being deleted. */
  async finalize(cleanUp: () => Promise<unknown>): Promise<boolean> {
    const { deletionTimestamp, finalizers } = this.database.metadata
    if (!deletionTimestamp && finalizers) return false
    if (deletionTimestamp) await cleanUp()
    const metadata = { finalizers: deletionTimestamp ? null : ['example.com/clean-up'] }
    this.database = trusted(await this.update(databases, this.database, { metadata }))
    return deletionTimestamp !== undefined
  }

  /** Creates or updates the StatefulSet. Its pods have claims if the Database has `storage`. */
  async ensureSet(replicas = this.spec.replicas): Promise<void> {
    const { storage, image } = this.spec
    const set = this.get(statefulSets)
    const spec = { replicas, template: { metadata: { labels }, spec: this.podSpec } }
    const isWanted =
      set?.spec?.replicas === replicas && set.spec.template.spec?.containers[0]?.image === image
    if (set && !isWanted && (await this.#isCurrent())) await this.update(statefulSets, set, { spec })
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } }
    const volumeClaimTemplates = storage ? [{ metadata: { name: 'data' }, spec: claim }] : []
    await this.ensure(statefulSets, 'db', {
      spec: {
        ...spec,
        selector: { matchLabels: labels },
        podManagementPolicy: 'Parallel',
        volumeClaimTemplates,
      },
    })
  }

  /** The claims whose ordinal is at least `replicas`. */
  claimsBeyond(replicas: number): readonly ApiObject[] {
    return this.list(claims).filter(({ metadata }) => Number(metadata.name?.split('-').at(-1)) >= replicas)
  }

  /** Deletes the claims that a scale-down has left without a pod. */
  async removeUnusedClaims(): Promise<void> {
    for (const claim of this.claimsBeyond(this.spec.replicas))
      if (!this.get(pods, claim.metadata.name?.replace('data-', ''))) await this.remove(claims, claim)
  }

  /** Whether the StatefulSet must be replaced, because its claim template cannot be updated. */
  get isResizing(): boolean {
    const template = this.get(statefulSets)?.spec?.volumeClaimTemplates?.[0]
    return template !== undefined && template.spec?.resources?.requests?.storage !== this.spec.storage
  }

  async resizeClaims(): Promise<void> {
    const { storage } = this.spec
    for (const claim of this.list(claims))
      if (claim.spec?.resources?.requests?.storage !== storage)
        await this.update(claims, claim, { spec: { resources: { requests: { storage } } } })
  }

  async #isCurrent(): Promise<boolean> {
    const { uid, generation } = (await this.#api(databases).get('db')).metadata
    return uid === this.database.metadata.uid && generation === this.database.metadata.generation
  }

  #api(kind: OperatorResource) {
    return this.#client.resource(kind, this.database.metadata.namespace)
  }
}

function ignoring(code: number): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof ApiError && error.code === code)) throw error
  }
}
