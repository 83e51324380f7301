/**
 * Rebuilds the store from one surviving member after a majority is lost. The survivor is forced into a
 * cluster of its own, which commits its whole log. Its snapshot bootstraps a new store with a new cluster id,
 * which locks out old members, and with higher revisions, which makes every watcher list again.
 */
import type { DiskFile } from '../../platform/disk.ts'
import { saveSnapshot, sourceOf } from '../backup/backup.ts'
import { CliError } from '../messages/cli-error.ts'
import { processesOfKind } from '../definition/cluster-file.ts'
import { registryAfterReset } from '../machines/registry.ts'
import { foundedMembership } from '../store/store-members.ts'
import { newToken } from '../supervisor/control-file.ts'
import { type MemberDetail, memberStatusOf } from '../supervisor/observation.ts'
import { ManagedCluster } from './managed-cluster.ts'
import { installSnapshot, makeAsideDirectory } from './member-data.ts'
import type { RecoveryPlan } from './protocol.ts'

const copyTimeoutMs = 30 * 60_000

/** @throws CliError if recovery is unnecessary or impossible */
export async function planRecovery({ supervisor, platform, paths }: ManagedCluster): Promise<RecoveryPlan> {
  const refusal = (found: string, command: string) =>
    new CliError({ code: 'E_OPERATION', message: 'cannot recover the store', found, fixes: [{ command }] })
  const status = await supervisor.status()
  if (status.store === 'etcd') throw refusal('it is an external etcd', 'etcdctl snapshot restore --help')
  if (status.quorum)
    throw refusal(
      'it has a quorum, so single members can be replaced without loss',
      'skedia member replace NAME',
    )
  const [best] = (await supervisor.observe(['store']))
    .flatMap((one) => memberStatusOf(one) ?? [])
    .map(logEndOf)
    .filter(({ lastIndex }) => lastIndex > 0)
    .sort(byNewestLog)
  if (best === undefined)
    throw refusal(
      'no running member on this machine has data; stop the cluster and restore a backup',
      'skedia up --restore FILE',
    )
  const remote = (supervisor.remote?.state().observations ?? []).flatMap((one) => memberStatusOf(one) ?? [])
  const ahead = remote.map(logEndOf).find((other) => byNewestLog(other, best) < 0)
  if (ahead)
    throw refusal(
      `${ahead.name} has a more recent log; run the command on its machine`,
      'skedia machine list',
    )
  const unreachable = status.members.filter(({ term }) => term === null).map(({ name }) => name)
  const withData = unreachable.filter((name) => platform.files.exists(`${paths.data}/${name}/identity`))
  return { survivor: best.name, revision: best.revision, lastIndex: best.lastIndex, unreachable, withData }
}

/** `survivor` is the one in the plan that the user confirmed. @throws CliError */
export async function recoverStore(managed: ManagedCluster, survivor: string): Promise<string> {
  const { platform, supervisor, paths } = managed
  if ((await planRecovery(managed)).survivor !== survivor)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'the members have changed since the plan was shown',
      fixes: [{ command: 'skedia recover' }],
    })
  const names = (['store', 'apiserver'] as const).flatMap((kind) =>
    processesOfKind(managed.cluster, kind).map(({ name }) => name),
  )
  await supervisor.impairments.clear()
  await Promise.all(names.map((name) => supervisor.stopProcess(name)))
  const aside = makeAsideDirectory(managed)
  await platform.processes.run({
    command: 'cp',
    args: ['-Rp', `${paths.data}/${survivor}/.`, `${aside}/${survivor}-unmodified`],
    timeoutMs: copyTimeoutMs,
  })
  const snapshot = await snapshotAlone(managed, survivor, `${aside}/recovered.db`)
  try {
    const cluster = {
      ...managed.cluster,
      token: newToken(platform),
      registry: registryAfterReset(managed.cluster),
      membership: foundedMembership(managed.cluster),
    }
    await installSnapshot(managed, cluster, sourceOf(snapshot), aside)
    await managed.apply(cluster)
  } finally {
    snapshot.close()
  }
  await Promise.all(names.map((name) => managed.start(name)))
  const next = managed.cluster.machine
    ? '. Other control-plane machines must join again with a new token'
    : ''
  return `recovered the store from ${survivor}; the old data is in ${aside}${next}`
}

interface LogEnd {
  readonly name: string
  readonly revision: number
  readonly lastIndex: number
  readonly lastTerm: number
}

function logEndOf({ name, revision, activity }: MemberDetail): LogEnd {
  return { name, revision, lastIndex: activity?.lastIndex ?? 0, lastTerm: activity?.tailTerms.at(-1) ?? 0 }
}

/** The most up-to-date log first, as in an election (Raft 5.4.1). */
function byNewestLog(one: LogEnd, other: LogEnd): number {
  return other.lastTerm - one.lastTerm || other.lastIndex - one.lastIndex
}

async function snapshotAlone(managed: ManagedCluster, survivor: string, path: string): Promise<DiskFile> {
  const { supervisor } = managed
  supervisor.extraFlags.set(survivor, ['--force-new-cluster'])
  try {
    await managed.start(survivor)
    return await saveSnapshot(managed.platform, managed, path)
  } finally {
    supervisor.extraFlags.delete(survivor)
    await supervisor.stopProcess(survivor)
  }
}
