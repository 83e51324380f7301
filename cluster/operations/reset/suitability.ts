/** Decides whether the objects of a backup can work in a running cluster, whose keys and settings stay. */
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { completeInTurns } from '../../../lib/platform/async/slices.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { readSnapshotKeys } from '../../../store/index.ts'
import type { Backup } from '../../state/backup/backup-file.ts'
import { restoredOf } from '../../state/backup/rewind-plan.ts'
import { volumeDirectories } from '../../state/backup/volumes.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'
import type { ManagedCluster } from '../managed-cluster.ts'

/** Pod ranges may differ, because Nodes keep theirs and pods get new addresses. @throws CliError E_BACKUP */
export async function requireSuitable(managed: ManagedCluster, backup: Backup, path: string): Promise<void> {
  const { kubernetesVersion, machine, serviceCidr, network } = managed.cluster
  const { cluster: saved, volumes } = backup
  const missing = [...(volumes?.keys() ?? [])].find((node) => !volumeDirectories(managed).has(node))
  const unreadable = await findUnreadable(managed, backup)
  const obstacles = [
    machine && 'this cluster spans several machines',
    missing && `it has the volumes of ${missing}, and this cluster has no such node with real containers`,
    saved.kubernetesVersion > kubernetesVersion && `it is of Kubernetes ${saved.kubernetesVersion}`,
    saved.serviceCidr !== serviceCidr && `its Service range is ${saved.serviceCidr}, not ${serviceCidr}`,
    saved.network?.ipv6 && !network?.ipv6 && 'it is dual-stack, and this cluster has only IPv4',
    unreadable && `this cluster's encryption keys cannot decrypt ${unreadable}`,
  ].filter(Boolean)
  if (obstacles.length === 0) return
  const origin = foreignOriginOf(managed, backup)
  const restore = `skedia up --restore ${quoted(path)}${unreadable ? ' --config FILE' : ''}`
  const keys = unreadable ? ', with the encryption configuration that it had' : ''
  throw new CliError({
    code: 'E_BACKUP',
    message: `cannot reset to ${path}${origin ? `, ${origin}` : ''}`,
    found: obstacles.join('; '),
    fixes: origin
      ? [{ command: `${restore} --name restored`, why: `start it as a separate cluster${keys}` }]
      : [{ command: 'skedia down' }, { command: restore, why: `restore it instead${keys}` }],
  })
}

/**
 * Describes the cluster that the backup came from, or returns undefined if it came from this cluster. A
 * restore keeps a cluster's CA, and a rotation keeps its creation time, so a match of either identifies the
 * cluster. A snapshot from the library has no CA, and is accepted by any cluster.
 */
export function foreignOriginOf(
  { platform, paths, cluster: own }: ManagedCluster,
  { files, cluster }: Backup,
): string | undefined {
  const key = files.get('pki/ca.key')
  const isOwn = cluster.createdAt === own.createdAt && cluster.name === own.name
  return key === undefined ||
    isOwn ||
    Buffer.compare(key, platform.files.readBytes(`${paths.pki}/ca.key`)) === 0
    ? undefined
    : `a backup of another cluster (${cluster.name}, created ${cluster.createdAt})`
}

/**
 * Returns the first store key whose value the apiservers could not decrypt. Comparing the names of the
 * encryption keys is not enough, because two different keys often have the same name.
 */
async function findUnreadable(
  { platform, cluster, supervisor }: ManagedCluster,
  { snapshot }: Backup,
): Promise<string | undefined> {
  const encrypted = [...restoredOf(await completeInTurns(platform.clock, readSnapshotKeys(snapshot)))].filter(
    ([, value]) => isEncrypted(value),
  )
  const [file] = (cluster.extraArgs?.apiserver ?? [])
    .map((arg) =>
      typeof arg !== 'string' && arg.flag === '--encryption-provider-config' ? arg.file : undefined,
    )
    .filter(isDefined)
  if (file === undefined || encrypted.length === 0) return encrypted[0]?.[0]
  const { createTransformer, parseEncryptionConfiguration } = await import('../../../apiserver/index.ts')
  const transformer = createTransformer(platform, parseEncryptionConfiguration(platform.files.readText(file)))
  const tasks = new TaskGroup((error) => supervisor.log.warn('a KMS plugin failed', { error }))
  for (const plugin of transformer.plugins) tasks.run('KMS plugin', (signal) => plugin.run(signal))
  try {
    for (const [key, value] of encrypted)
      if (isEncrypted((await transformer.fromStorage(key, value)).value)) return key
    return undefined
  } finally {
    await tasks.close()
  }
}

function isEncrypted(value: Uint8Array): boolean {
  return Buffer.from(value.subarray(0, 8)).toString() === 'k8s:enc:'
}
