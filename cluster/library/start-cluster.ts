/** Starts a cluster and waits until it is usable. Only the code of the chosen isolation is loaded. */
import { nodes } from '../../lib/api/core/node.ts'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { requireRealTimers } from '../../lib/platform/node/mocks.ts'
import type { ClusterBackend } from './backend.ts'
import { createCluster } from './cluster.ts'
import { readManifests } from './manifests.ts'
import { type LibrarySettings, librarySettingsOf } from './settings.ts'
import { openSnapshot } from './snapshot.ts'
import type { Cluster, ClusterOptions } from './types.ts'

/**
 * Starts a private cluster. Resolves when pods can be created, the nodes are Ready and the manifests are
 * applied. If it rejects, nothing is left running.
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const from = options.from === undefined ? undefined : await openSnapshot(options.from)
  return (await openLibraryCluster(librarySettingsOf({ ...options, from }))).cluster
}

export async function openLibraryCluster(
  settings: LibrarySettings,
): Promise<{ cluster: Cluster; backend: ClusterBackend }> {
  requireRealTimers({ isVirtual: settings.isolation === 'sim' })
  const objects = readManifests(settings.manifests, settings)
  settings.signal?.throwIfAborted()
  const backend = await startBackend(settings)
  const cluster = createCluster(backend, settings)
  try {
    const { client } = cluster
    await cluster.waitFor('the default ServiceAccount', () =>
      client.resource(serviceAccounts, 'default').get('default'),
    )
    await cluster.waitFor(`${settings.nodes} Ready nodes`, async () => {
      const { items } = await client.resource(nodes).list()
      const ready = items.filter(({ status }) => isConditionTrue(status?.conditions, 'Ready'))
      return ready.length >= settings.nodes
    })
    backend.noteReady?.()
    await cluster.apply(...objects)
    return { cluster, backend }
  } catch (error) {
    await cluster.close()
    throw error
  }
}

async function startBackend(settings: LibrarySettings): Promise<ClusterBackend> {
  switch (settings.isolation) {
    case 'process':
      return (await import('./process-backend.ts')).startProcessBackend(settings)
    case 'inproc':
      return (await import('./inproc-backend.ts')).startInprocBackend(settings)
    case 'sim':
      return (await import('./sim-backend.ts')).startSimBackend(settings)
  }
}
