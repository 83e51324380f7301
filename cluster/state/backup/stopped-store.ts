/** Reads the store of a stopped cluster from copies of its members' directories. */
import { type LogEnd, readLogEnd, salvageSnapshot } from '../../../store/index.ts'
import { processesOfKind } from '../../definition/cluster-file.ts'
import { lockClusterDirectory } from '../directory/directory.ts'
import type { FoundCluster } from '../directory/location.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import { describeError } from '../../../lib/component/cli-error.ts'
import { Journal } from '../directory/journal.ts'
import { copyMember, hasMemberData } from '../store/member-data.ts'
import { byNewestLog, memberAddressesOf } from '../store/store-members.ts'
import { killOrphans } from '../../host/orphans.ts'

/**
 * Passes a snapshot of the member with the most recent log to `write`. If a majority of the members can be
 * read, that log has every acknowledged write. Otherwise the result says what may be missing.
 */
export async function snapshotStopped(
  platform: ClusterPlatform,
  found: FoundCluster,
  { scratch, write }: { readonly scratch: string; readonly write: (bytes: Uint8Array) => void },
): Promise<string | undefined> {
  const { cluster, dir } = found
  const copy = (name: string) => copyMember(platform, found, { name, to: scratch, check: () => {} })
  const lock = lockClusterDirectory(platform, { dir, name: cluster.name })
  try {
    await killOrphans(platform, dir)
    if (
      new Journal(platform, dir)
        .entries()
        .some(({ intent, isCommitted }) => intent.kind === 'rebuild' && isCommitted)
    )
      throw new Error('a recovery or restore has not finished; start the cluster first')
    const logs: (LogEnd & { readonly name: string })[] = []
    let problem = 'no member on this machine has data'
    for (const { name } of processesOfKind(cluster, 'store').filter((one) =>
      hasMemberData(platform, dir, one.name),
    )) {
      const member = await copy(name)
      await readLogEnd(platform, member).then(
        (end) => logs.push({ ...end, name }),
        (error: unknown) => (problem = describeError(error)),
      )
    }
    const [best] = logs.filter(({ lastIndex }) => lastIndex > 0).sort(byNewestLog)
    if (best === undefined) throw new Error(problem)
    await salvageSnapshot(platform, await copy(best.name), { write })
    const all = memberAddressesOf(cluster).map(({ name }) => name)
    const unread = all.filter((name) => !logs.some((log) => log.name === name))
    const voting = logs.filter(({ name }) => name !== cluster.membership?.joining)
    if (2 * voting.length > all.length && !cluster.isRemoved) return undefined
    return `it has the data of ${best.name}, and lacks writes that reached only ${unread.join(' and ') || 'other members'}`
  } finally {
    platform.disk.removeTree(scratch)
    lock.release()
  }
}
