/**
 * The uids of owners that were deleted with the orphan policy while a custom or aggregated kind could not be
 * listed. A dependent of that kind still refers to its owner, and would look like garbage when the kind
 * returns. The uids are the keys of a ConfigMap, so that they outlast the leader.
 *
 * A uid is added before its owner disappears, and removed after all references to it. The collector reads a
 * dependent, its owner and this record in that order, and deletes only the version that it has read.
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { serviceUnavailable } from '../../lib/api/meta/status.ts'
import type { ConfigMap, Pod } from '../../lib/api/persisted.ts'
import { coalesceReads, listAll } from '../../lib/client/index.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import type { ReadClient } from '../framework/read-client.ts'
import type { ReconcileContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'

const metadata = { namespace: 'kube-system', name: 'skedia-orphaned-owners' }
export const orphanedOwnersKey: string = `${metadata.namespace}/${metadata.name}`

/** Every method sends requests. @throws ApiError, NetworkError */
export class OrphanedOwners {
  readonly #client: ReadClient
  /** Concurrent writes would conflict with each other. */
  readonly #writer = new Semaphore(1)
  readonly #read = coalesceReads<void, ConfigMap | undefined>(() =>
    ignoreNotFound(this.#client.resource(configMaps, metadata.namespace).get(metadata.name)),
  )

  constructor(client: ReadClient) {
    this.#client = client
  }

  async list(): Promise<readonly string[]> {
    return Object.keys((await this.#read())?.data ?? {})
  }

  /**
   * Records an owner. This fails during an upgrade, for as long as an older controller-manager that ignores
   * the record could take over.
   */
  async add(context: ReconcileContext, uid: string, unreadable: readonly string[]): Promise<void> {
    const older = (await listAll(this.#client.resource(pods, metadata.namespace))).items.find(ignoresRecord)
    if (older)
      throw serviceUnavailable(
        `cannot list ${unreadable.join(', ')}, and ${older.metadata.name} has not been upgraded yet`,
      )
    await this.#change(context, (uids) => [...uids, uid])
  }

  remove(context: ReconcileContext, done: ReadonlySet<string>): Promise<void> {
    return this.#change(context, (uids) => uids.filter((uid) => !done.has(uid)))
  }

  #change(context: ReconcileContext, edit: (uids: readonly string[]) => readonly string[]): Promise<void> {
    return this.#writer.run(async () => {
      const stored = await this.#read()
      const uids = edit(Object.keys(stored?.data ?? {}))
      const data = Object.fromEntries(uids.map((uid) => [uid, '']))
      if (uids.length > 0) {
        if (stored) await context.update(configMaps, { ...stored, data })
        else await context.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata, data })
      } else if (stored) {
        await context.delete(configMaps, stored)
      }
    }, context.signal)
  }
}

/** Each controller-manager of `skedia up` has a mirror pod, whose image names its release. */
function ignoresRecord({ spec }: Pod): boolean {
  return /^skedia\.local\/controller-manager:0\.[0-7]\./.test(spec.containers[0]?.image ?? '')
}
