/** Measures the time from creating a Deployment until a watch reports its pod as Running. */
import { pods } from '../../../lib/api/core/pod.ts'
import type { E2eCluster } from '../../e2e/cluster.ts'
import type { E2eUser } from '../../e2e/user.ts'

export async function deployToRunning(cluster: E2eCluster, user: E2eUser, name = 'bench'): Promise<number> {
  const { clock } = cluster.platform
  const { resourceVersion } = await user.client.resource(pods, 'default').list()
  const watch = await user.client
    .resource(pods, 'default')
    .watch({ resourceVersion, labelSelector: `app=${name}` })
  const startMs = clock.monotonicMs()
  const created = user.createDeployment(name, 'skedia.local/web:1', 1)
  for (;;) {
    const event = await watch.read()
    if (event === undefined) throw new Error(`the watch for ${name} ended before its pod ran`)
    if (event.type === 'MODIFIED' && event.object.status.phase === 'Running') break
  }
  const ms = clock.monotonicMs() - startMs
  watch.cancel()
  await created
  return ms
}
