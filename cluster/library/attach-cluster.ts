/** Gives a cluster that `skedia up` runs the interface of `startCluster()`. */
import { resolve } from 'node:path'
import { messageOf } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { warnOfUnknownOptions } from '../../lib/platform/node/warnings.ts'
import { readClusterFile } from '../definition/cluster-file.ts'
import { localMachinesOf } from '../definition/machines.ts'
import { requireControl } from '../supervisor/control-client.ts'
import type { ClusterBackend } from './backend.ts'
import { createCluster } from './cluster.ts'
import { pathOf } from './manifests.ts'
import { connect, loadStartImages } from './process-backend.ts'
import { type LibrarySettings, librarySettingsOf } from './settings.ts'
import type { Cluster, ClusterOptions } from './types.ts'

export interface AttachOptions extends Pick<ClusterOptions, 'images' | 'timeoutMs' | 'signal'> {
  /** The cluster's directory, as `skedia ls` prints it. */
  readonly directory: string | URL
}

/**
 * The cluster keeps running after `close`, which removes only what `deploy` and its tests have installed.
 * @throws Error if no cluster runs in the directory
 */
export async function attachCluster(options: AttachOptions): Promise<Cluster> {
  const { directory, ...rest } = warnOfUnknownOptions('attachCluster', options, [
    'directory',
    'images',
    'timeoutMs',
    'signal',
  ])
  const path = pathOf(directory)
  if (path === undefined) throw new TypeError("attachCluster needs the cluster's directory")
  const dir = resolve(path)
  const platform = createNodePlatform({ component: 'library', logLevel: 'silent' })
  const cluster = readClusterFile(platform.files, dir)
  if (cluster === undefined) throw new Error(`there is no cluster in ${dir}`)
  requireControl(platform, { dir, cluster }).close()
  const { length } = cluster.shape.hasMachines
    ? localMachinesOf(cluster.processes.map(({ name }) => name))
    : []
  const settings: LibrarySettings = {
    ...librarySettingsOf({
      images: rest.images,
      timeoutMs: rest.timeoutMs,
      signal: rest.signal,
      runtime: cluster.runtime.kind,
    }),
    kubernetesVersion: cluster.isVersionNamed ? cluster.kubernetesVersion : undefined,
    featureGates: cluster.featureGates ?? {},
    machines: length === 3 || length === 5 ? length : undefined,
    nodes: cluster.shape.nodes,
    volumeType: cluster.nodeSettings?.volumeType ?? 'directory',
  }
  if (settings.runtime === 'runc') await loadStartImages(platform, dir, settings)
  return createCluster(withCleanups(connect(platform, { cluster, dir }, async () => {})), settings)
}

function withCleanups(backend: ClusterBackend): ClusterBackend {
  const cleanups = new Set<() => Promise<void>>()
  const close = async (): Promise<void> => {
    const failures: string[] = []
    for (const cleanup of [...cleanups].reverse())
      await cleanup().catch((error: unknown) => failures.push(messageOf(error)))
    await backend.close()
    if (failures.length > 0)
      throw new Error(`cannot remove what the test has installed: ${failures.join('; ')}`)
  }
  return { ...backend, cleanups, close }
}
