import t from 'tap'
import type { ContainerStatus } from '../../lib/api/types.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { KubeletMetrics } from './kubelet-metrics.ts'

t.test('each termination is counted once, whether it is the state or the last state', async (t) => {
  const metrics = new KubeletMetrics(createNodePlatform({ component: 'test', logLevel: 'error' }))
  const ended = (containerID: string) => ({ terminated: { containerID, exitCode: 139, reason: 'Error' } })
  const steps: Partial<ContainerStatus>[] = [
    { state: ended('a') },
    { lastState: ended('a') },
    { lastState: ended('b') },
  ]
  const statuses = steps.map((step) => ({
    containerStatuses: [{ name: 'c', image: '', imageID: '', ready: false, restartCount: 0, ...step }],
  }))
  for (const [index, status] of statuses.entries()) metrics.countTerminations(statuses[index - 1], status)
  t.match(
    await metrics.registry.expose(),
    'kubelet_terminated_containers_total{container_type="container",exit_code="139",reason="Error"} 2\n',
  )
})
