/** Stores a snapshot in the format of `skedia backup`. The file has no private keys. */
import { dirname } from 'node:path'
import { type SupportedVersion, latestVersion, type Switches } from '../../lib/api/features.ts'
import { readBackup, writeBackup } from '../state/backup/backup-file.ts'
import { restoredOf } from '../state/backup/rewind-plan.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { defaultBasePort } from '../host/ports.ts'
import { describeError } from '../../lib/component/cli-error.ts'
import { createPrivateFile } from '../state/store/member-data.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { version } from '../../lib/platform/version.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import { type KeyValues, readSnapshotKeys, snapshotOfKeys } from '../../store/snapshot-file/snapshot-keys.ts'

/** The options that the objects depend on. */
export interface SnapshotOrigin {
  readonly kubernetesVersion: SupportedVersion | undefined
  readonly featureGates: Switches
  readonly nodes: number
}

interface Contents {
  readonly objects: KeyValues
  readonly origin: SnapshotOrigin
}

/** Replaces the file with one rename. */
export async function writeSnapshotFile(path: string, { objects, origin }: Contents): Promise<void> {
  const platform = createNodePlatform({ component: 'library', logLevel: 'silent' })
  const { clock, crypto, disk, files, random } = platform
  const createdAt = formatTime(clock.wallMs())
  const file = createPrivateFile(platform, `${path}.${random.int(2 ** 31)}.part`)
  try {
    const cluster = definitionOf(origin, createdAt)
    const snapshot = snapshotOfKeys(crypto, restoredOf(objects))
    await writeBackup(platform, file, { createdAt, cluster, files: new Map(), snapshot })
    disk.rename(file.path, path)
    disk.syncDirectory(dirname(path))
  } finally {
    file.close()
    files.remove(file.path)
  }
}

/** Reads a saved snapshot, or a file of `skedia backup`. @throws Error */
export async function readSnapshotFile(path: string): Promise<Contents> {
  const platform = createNodePlatform({ component: 'library', logLevel: 'silent' })
  const { cluster, snapshot } = await readBackup(platform, path).catch((cause: Error) => {
    throw new Error(`cannot use the snapshot ${path}: ${describeError(cause.cause)}`, { cause })
  })
  const { kubernetesVersion: saved, isVersionNamed, featureGates = {}, shape } = cluster
  const kubernetesVersion = isVersionNamed || saved !== latestVersion ? saved : undefined
  return {
    objects: complete(readSnapshotKeys(snapshot)),
    origin: { kubernetesVersion, featureGates, nodes: shape.nodes },
  }
}

/** The `cluster.json` of the backup. A restore takes only the shape and the settings from that file. */
function definitionOf(origin: SnapshotOrigin, createdAt: string): ClusterFile {
  const { kubernetesVersion, featureGates, nodes } = origin
  return planCluster({
    ...{ name: 'snapshot', id: '000000', token: 'none', createdAt, skediaVersion: version },
    ...{ kubernetesVersion, isVersionNamed: kubernetesVersion !== undefined, featureGates },
    shape: { members: 3, apiservers: 2, nodes, fakeNodes: 0 },
    basePort: defaultBasePort,
    runtime: { kind: 'fake', reason: 'the snapshot was taken by a test' },
    networkIndex: undefined,
  })
}
