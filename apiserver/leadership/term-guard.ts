/**
 * Makes a store transaction conditional on a leader's term. The transaction compares the revision of the
 * Lease in which the term was last seen. This needs no extra key, works on etcd, and ends the term no matter
 * who changes or deletes the Lease. A renewal changes the revision too. The first write after a renewal
 * therefore fails the comparison, and is repeated once the term has been confirmed again.
 */
import { type TermId, termRecordOf } from '../../lib/api/coordination/leader-term.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { StoreError, type TxnRequest, type TxnResponse } from '../../store/client/store-client.ts'
import { keyBytes, storageKeyOf } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'

const rememberedMax = 64
/** How often a write is retried because a renewal has changed the Lease. More than one retry is rare. */
const renewalsMax = 10

/** The write was refused, because its sender does not lead. */
export class TermEnded extends Error {
  readonly code = 'E_TERM_ENDED'
  readonly leaseName: string
  constructor({ namespace, leaseName, id }: TermId) {
    super(`term ${id} of the Lease ${namespace}/${leaseName} has ended; nothing was written`)
    this.name = 'TermEnded'
    this.leaseName = leaseName
  }
}

export class TermGuard {
  readonly #read: (key: string) => Promise<StoredObject | undefined>
  /** The term that was last seen in each Lease, and that Lease's revision, by the Lease's key. */
  readonly #seen = new Map<string, { readonly id: string; readonly revision: number }>()

  /** @param read must be linearizable */
  constructor(read: (key: string) => Promise<StoredObject | undefined>) {
    this.#read = read
  }

  /** Returns the revision of the Lease. @throws TermEnded; StoreError */
  async confirm(term: TermId): Promise<number> {
    const key = storageKeyOf(leases, term.namespace, term.leaseName)
    const lease = await this.#read(key)
    if (!lease || termRecordOf(lease.objectOf(leases))?.id !== term.id) {
      sometimes('storage: the write of a deposed leader is refused')
      throw new TermEnded(term)
    }
    if (this.#seen.size >= rememberedMax) this.#seen.clear()
    this.#seen.set(key, { id: term.id, revision: lease.revision })
    return lease.revision
  }

  /**
   * Sends `request` with an added comparison of the Lease. In the response, `succeeded` is false only if one
   * of the request's own comparisons failed. @throws TermEnded; StoreError
   */
  async transact(
    term: TermId,
    request: TxnRequest,
    send: (request: TxnRequest) => Promise<TxnResponse>,
  ): Promise<TxnResponse> {
    const name = storageKeyOf(leases, term.namespace, term.leaseName)
    const key = keyBytes(name)
    for (let renewals = 0; renewals < renewalsMax; renewals += 1) {
      const seen = this.#seen.get(name)
      const revision = seen?.id === term.id ? seen.revision : await this.confirm(term)
      const response = await send({
        compare: [...request.compare, { key, target: 'mod', operator: '=', value: revision }],
        success: request.success,
        failure: [...request.failure, { type: 'range', key, limit: 1 }],
      })
      const found = response.results.at(-1)
      if (response.succeeded || (found?.type === 'range' && found.kvs[0]?.modRevision === revision))
        return response
      sometimes('storage: the Lease has changed under a fenced write')
      if (this.#seen.get(name)?.revision === revision) this.#seen.delete(name)
    }
    throw new StoreError('unavailable', `the Lease ${term.namespace}/${term.leaseName} keeps changing`)
  }
}
