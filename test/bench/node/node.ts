/**
 * `npm run bench -- node`: how long one node takes to run many real pods, and how much memory it needs for
 * them outside their containers. The control plane is Skedia's for both kubelets.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { pods } from '../../../lib/api/core/pod.ts'
import { assert } from '../../../lib/platform/assert.ts'
import type { E2eUser } from '../../e2e/user.ts'
import { pollUntil, requirePrograms } from '../../../harness/real/children.ts'
import { UpstreamNode } from '../../upstream/node/upstream-node.ts'
import { withCluster } from '../driver.ts'
import { memoryOf } from '../memory.ts'

export interface NodeBenchOptions {
  readonly pods: number
  readonly kubelet?: string
  readonly port: number
}

const shimName = 'skedia-shim '
const limits = { timeoutMs: 900_000, everyMs: 500 }

export async function benchNode(options: NodeBenchOptions): Promise<void> {
  if (options.kubelet) requirePrograms('containerd', options.kubelet)
  await withCluster(options.port + 20, async (cluster, user) => {
    await cluster.create('--minimal', '--runtime=runc')
    await measure('Skedia', user, { ...options, directory: `${cluster.dir}/nodes/n1` })
    if (options.kubelet === undefined) return
    await cluster.mustSkedia('node', 'remove', 'n1')
    const node = new UpstreamNode(options.kubelet, cluster.kubeconfig)
    try {
      await node.start()
      await pollUntil('the node is Ready', async () => (await user.readyNodes()).length === 1, limits)
      await measure('kubelet and containerd', user, { ...options, directory: node.directory })
    } finally {
      await node.close()
    }
  })
}

/**
 * Measures one node. Its processes are those that have `directory` in their arguments, and the shims that
 * Skedia starts during the measurement.
 */
async function measure(
  label: string,
  user: E2eUser,
  { pods: count, directory }: { pods: number; directory: string },
): Promise<void> {
  const api = user.client.resource(pods, 'default')
  const countOf = async (fieldSelector?: string): Promise<number> =>
    (await api.list({ fieldSelector })).items.length
  const spec = {
    automountServiceAccountToken: false,
    terminationGracePeriodSeconds: 1,
    containers: [{ name: 'web', image: 'skedia.local/web:1' }],
  }
  const otherShims = new Set(processesNaming(shimName))
  const startMs = performance.now()
  await Promise.all(
    Array.from({ length: count }, (_, index) =>
      api.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: `web-${index}` }, spec }),
    ),
  )
  await pollUntil('all pods run', async () => (await countOf('status.phase!=Running')) === 0, limits)
  const seconds = (performance.now() - startMs) / 1000
  const pids = [
    ...processesNaming(directory),
    ...processesNaming(shimName).filter((pid) => !otherShims.has(pid)),
  ]
  assert(pids.length > count, `found only ${pids.length} of the node's processes`)
  const megabytes = pids.reduce((sum, pid) => sum + memoryOf(pid).pssMb, 0)
  process.stdout.write(
    `${label}: ${count} pods ran after ${seconds.toFixed(1)} s; ${Math.round(megabytes)} MB in ${pids.length} processes\n`,
  )
  await api.deleteCollection({})
  await pollUntil('all pods are gone', async () => (await countOf()) === 0, limits)
}

function processesNaming(text: string): readonly number[] {
  const isNaming = (pid: number): boolean => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(text)
    } catch {
      return false // It has exited, or this is no process.
    }
  }
  return readdirSync('/proc').map(Number).filter(isNaming)
}
