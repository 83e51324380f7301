/**
 * Asks the holders of Leases to renew at once when a store member has fallen silent, because they may have
 * been on the same machine. A holder that still runs sees the request in its Lease, and removes it by
 * renewing. Otherwise its standby takes over without waiting for the regular renewal.
 * See docs/decisions/fenced-leaders.md.
 */
import { termRecordOf, withTermRecord } from '../../lib/api/coordination/leader-term.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import type { Parts } from '../parts.ts'
import { collectionPrefix } from '../storage/keys.ts'
import { encodeForStore, type StoredObject } from '../storage/stored-object.ts'

export function askHoldersOnSilence(parts: Parts): void {
  const { platform, config, store, storage, pacer, tasks } = parts
  config.store.onSilentMember?.((memberId) => {
    // Skip the roll call if this apiserver is short of CPU. A CPU shortage can also silence healthy store
    // members, and would delay a healthy holder's renewal.
    if (pacer.isOverloaded || (store.slowdown?.() ?? 1) > 1) return
    platform.log.info('a store member is silent; asking the holders of Leases to renew', { memberId })
    tasks.run('roll call', async () => {
      try {
        const { objects } = await storage.list({ prefix: collectionPrefix(leases, 'kube-system') })
        await Promise.all(objects.map((stored) => ask(parts, stored)))
      } catch (error) {
        platform.log.debug('cannot ask the holders of Leases to renew', { error })
      }
    })
  })
}

/** The write has no effect if the holder has just renewed, or if another apiserver has asked first. */
async function ask({ storage }: Parts, stored: StoredObject): Promise<void> {
  const lease = stored.objectOf(leases)
  const record = termRecordOf(lease)
  if (!record?.isPrompt || record.isAsked) return
  // A standby of an older release ignores `isAsked`, and restarts its wait at any change of the Lease.
  // Setting `renewsWithinMs` to 1 ms keeps that restart from delaying its takeover.
  const asked = withTermRecord(lease, { ...record, isAsked: true, renewsWithinMs: 1 })
  await storage.put(stored.key, encodeForStore(asked), stored.revision)
}
