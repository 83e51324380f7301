/**
 * Tells the standbys when a leader's connection closes. A leader watches its own Lease, through a request
 * that carries its term. If that watch breaks, this apiserver sets `isDisconnected` in the Lease, so that
 * standbys learn of it through any apiserver. A leader that is still running sees the mark too, and removes
 * it by renewing the Lease.
 *
 * A leader that cancels the watch is alive. It does so when it leaves an apiserver that has paused, and a
 * busy leader could not remove the mark before a standby takes over.
 */
import { type TermId, termRecordOf, withTermRecord } from '../../lib/api/coordination/leader-term.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type HttpResponse, NetworkError } from '../../lib/platform/network.ts'
import type { User } from '../authn/user.ts'
import type { Parts } from '../parts.ts'
import type { RequestExchange } from '../pipeline/exchange.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { encodeForStore } from '../storage/stored-object.ts'
import { requestTermOf } from './fenced-requests.ts'

/**
 * If `response` is a leader's watch of its Lease, wraps it to report a disconnection. Returns any other
 * response unchanged.
 */
export function withPresence(
  parts: Parts,
  { http, user, signal }: RequestExchange,
  response: HttpResponse,
): HttpResponse {
  const term = requestTermOf(http)
  const { body } = response
  if (term === undefined || typeof body !== 'object' || !('read' in body)) return response
  const report = (): void => {
    if (signal.reason instanceof NetworkError && signal.reason.code === 'ECANCELED') return
    parts.tasks.run('leader presence', () =>
      noteDisconnection(parts, user, term).catch((error: unknown) =>
        parts.platform.log.warn('cannot note that a leader has disconnected', {
          lease: term.leaseName,
          error: messageOf(error),
        }),
      ),
    )
  }
  signal.addEventListener('abort', report, { once: true })
  const read = async (): Promise<Uint8Array | undefined> => {
    const chunk = await body.read()
    if (chunk === undefined) signal.removeEventListener('abort', report)
    return chunk
  }
  return { ...response, body: { read, cancel: () => body.cancel() } }
}

async function noteDisconnection({ authorizer, storage }: Parts, user: User, term: TermId): Promise<void> {
  const { namespace, leaseName: name } = term
  const { group, version, resource } = leases
  const target = { isResource: true, group, version, resource, subresource: '', namespace, name, path: '' }
  if (!(await authorizer.authorize({ user, verb: 'update', ...target })).allowed) return
  const stored = await storage.get(storageKeyOf(leases, namespace, name))
  if (stored === undefined) return
  const lease = stored.objectOf(leases)
  const record = termRecordOf(lease)
  if (record?.id !== term.id || record.renewsWithinMs === undefined || record.isDisconnected) return
  // This write fails if the Lease has just been renewed. If the leader is dead nevertheless, the standbys
  // find out when its next renewal is overdue.
  await storage.put(
    stored.key,
    encodeForStore(withTermRecord(lease, { ...record, isDisconnected: true })),
    stored.revision,
  )
}
