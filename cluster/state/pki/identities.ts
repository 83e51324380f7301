/** Reads TLS identities from PEM files. */
import type { Files } from '../../../lib/platform/files.ts'
import type { TlsIdentity } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { CaName } from './certificate-plan.ts'
import { type ClusterFile, clusterPaths, isWorker } from '../../definition/cluster-file.ts'
import { type IdentityFiles, liveIdentity, readIdentity } from '../../../lib/component/live-identity.ts'

/** The identity of that name in a cluster's `pki/`. */
export function clusterIdentity(files: Files, dir: string, name: string, ca: CaName = 'ca'): TlsIdentity {
  return readIdentity(files, identityFilesOf(dir, name, ca))
}

/** Like `clusterIdentity`, for long-lived clients and servers: it picks up renewed files. */
export function renewingIdentity(
  platform: Pick<Platform, 'files' | 'clock' | 'log'>,
  dir: string,
  name: string,
  ca: CaName = 'ca',
): TlsIdentity {
  return liveIdentity(platform, identityFilesOf(dir, name, ca))
}

export function identityFilesOf(
  dir: string,
  name: string,
  ca: CaName = 'ca',
): IdentityFiles & { readonly ca: string } {
  const { pki } = clusterPaths(dir)
  return { ca: `${pki}/${ca}.crt`, certificate: `${pki}/${name}.crt`, key: `${pki}/${name}.key` }
}

/** The identity with which the supervisor reads the API. A worker has only the identities of its node. */
export function supervisorIdentityName(cluster: ClusterFile): string {
  return isWorker(cluster) ? `p${cluster.machine?.number}` : 'admin'
}
