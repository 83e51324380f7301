/**
 * What one `deploy` has added to a cluster that others use too. A label proves nothing there, so an object
 * belongs to the application only if it was installed, or if its chain of controllers leads to one that was.
 */
import type { ClusterInternals } from '../../../cluster/library/internals.ts'
import { deleteObjects, findStoredObject, type NamedObject } from '../../../cluster/library/manifests.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { isPodActive } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import { isNotFound } from '../../../lib/api/meta/status.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import type { ApiObject } from '../../../lib/client/index.ts'
import { sleep } from '../../../lib/platform/clock.ts'

const pollMs = 200
const chainLengthMax = 8

export class Belongings {
  readonly #cluster: Cluster
  readonly #internals: ClusterInternals
  readonly #namespace: string
  /** By `keyOf`. */
  readonly #objects = new Map<string, NamedObject>()
  /** By the UID of a controller, whether it belongs to the application. */
  readonly #controllers = new Map<string, boolean>()
  #release: { readonly name: string; uninstall(): Promise<unknown> } | undefined
  #hasNamespace = false
  /** The UIDs of the claims that were there before. A StatefulSet reuses such a claim. */
  #earlierClaims: readonly string[] = []

  constructor(cluster: Cluster, internals: ClusterInternals, namespace: string) {
    this.#cluster = cluster
    this.#internals = internals
    this.#namespace = namespace
  }

  /** Precedes the installation. From now on, closing the cluster removes what has been added. */
  async begin({ createsNamespace }: { readonly createsNamespace: boolean }): Promise<void> {
    const { client, cleanups } = this.#internals
    const { items } = await client.resource(persistentVolumeClaims, this.#namespace).list()
    this.#earlierClaims = items.map(({ metadata }) => metadata.uid)
    this.#hasNamespace = createsNamespace
    cleanups?.add(() => this.#remove())
  }

  addRelease(name: string, uninstall: () => Promise<unknown>): void {
    this.#release = { name, uninstall }
  }

  /** Precedes the creation of `objects`. @throws Error if somebody else has made one of them */
  async add(objects: readonly NamedObject[]): Promise<void> {
    for (const object of objects.filter((one) => !this.#objects.has(keyOf(one)))) {
      const { kind, metadata } = object
      if (kind === namespaces.kind && metadata.name === this.#namespace) continue
      if (await findStoredObject(this.#cluster.client, object))
        throw new Error(
          `the cluster already has the ${kind} ${metadata.name}; delete it, or test on a new cluster`,
        )
      this.#objects.set(keyOf(object), object)
    }
  }

  async keepOwn<T extends ApiObject>(objects: readonly T[]): Promise<readonly T[]> {
    const own: T[] = []
    for (const object of objects) if (await this.#isOwn(object, chainLengthMax)) own.push(object)
    return own
  }

  async #isOwn(object: ApiObject, lengthMax: number): Promise<boolean> {
    const release = object.metadata.annotations?.['meta.helm.sh/release-name']
    if (this.#objects.has(keyOf(object)) || (release !== undefined && release === this.#release?.name))
      return true
    const reference = controllerOf(object) ?? object.metadata.ownerReferences?.[0]
    if (reference === undefined || lengthMax === 0) return false
    const { apiVersion, kind, name, uid } = reference
    const known = this.#controllers.get(uid)
    if (known !== undefined) return known
    const owner = await findStoredObject(this.#cluster.client, {
      apiVersion,
      kind,
      metadata: { name, namespace: this.#namespace },
    })
    const isOwn = owner?.metadata.uid === uid && (await this.#isOwn(owner, lengthMax - 1))
    this.#controllers.set(uid, isOwn)
    return isOwn
  }

  /** The cluster is closing, so this uses only its client. */
  async #remove(): Promise<void> {
    const { client } = this.#internals
    const podClient = client.resource(pods, this.#namespace)
    const claimClient = client.resource(persistentVolumeClaims, this.#namespace)
    const ownPods = async (): Promise<readonly Pod[]> => this.keepOwn((await podClient.list()).items)
    // Nothing else removes the claims that a StatefulSet has made from its templates.
    const claims = (await ownPods()).flatMap(({ metadata, spec }) =>
      (spec.volumes ?? []).map(({ name }) => `${name}-${metadata.name}`),
    )
    await this.#release?.uninstall()
    for (const object of [...this.#objects.values()].reverse())
      if (await findStoredObject(this.#cluster.client, object))
        await deleteObjects(this.#cluster.client, [object]).catch(unlessGone)
    await this.#until(async () => {
      const leftPods = await ownPods()
      const leftClaims = (await claimClient.list()).items.filter(
        (claim) =>
          this.#objects.has(keyOf(claim)) ||
          (claims.includes(claim.metadata.name) && !this.#earlierClaims.includes(claim.metadata.uid)),
      )
      for (const { metadata } of leftPods)
        await podClient.delete(metadata.name, { gracePeriodSeconds: 1 }).catch(unlessGone)
      for (const { metadata } of leftClaims) await claimClient.delete(metadata.name).catch(unlessGone)
      return leftPods.length + leftClaims.length === 0
    })
    if (!this.#hasNamespace || (await this.#isUsedByOthers())) return
    await client.resource(namespaces).delete(this.#namespace).catch(unlessGone)
    const fieldSelector = `metadata.name=${this.#namespace}`
    await this.#until(
      async () => (await client.resource(namespaces).list({ fieldSelector })).items.length === 0,
    )
  }

  async #isUsedByOthers(): Promise<boolean> {
    const { client } = this.#internals
    const left = [
      ...(await client.resource(pods, this.#namespace).list()).items.filter(isPodActive),
      ...(await client.resource(persistentVolumeClaims, this.#namespace).list()).items,
      ...(await client.resource(services, this.#namespace).list()).items,
      ...(await client.resource(deployments, this.#namespace).list()).items,
      ...(await client.resource(statefulSets, this.#namespace).list()).items,
    ].filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    return (await this.keepOwn(left)).length < left.length
  }

  async #until(isDone: () => Promise<boolean>): Promise<void> {
    const { platform, settings } = this.#internals
    const endMs = platform.clock.monotonicMs() + settings.timeoutMs
    while (!(await isDone())) {
      if (platform.clock.monotonicMs() > endMs)
        throw new Error(`timed out while removing the application from the namespace ${this.#namespace}`)
      await sleep(platform.clock, pollMs)
    }
  }
}

function keyOf({ kind, metadata }: ApiObject): string {
  return `${kind} ${metadata.namespace ?? 'default'}/${metadata.name}`
}

function unlessGone(error: unknown): void {
  if (!isNotFound(error)) throw error
}
