/** Runs a test file with the library's `startCluster` or `attachCluster`, `deploy` and `test`. */
import { attachCluster } from '../../cluster/library/attach-cluster.ts'
import type { NamedObject } from '../../cluster/library/manifests.ts'
import { startCluster } from '../../cluster/library/start-cluster.ts'
import type { Cluster } from '../../cluster/library/types.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import type { Run } from '../../harness/checkers/run.ts'
import { deploy } from '../../harness/real/application/application.ts'
import { podStatusEventOf } from '../../harness/real/application/pod-observer.ts'
import { clientKey } from '../../harness/real/rollout/site.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { isPodActive, isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { describePod } from '../../lib/trace/pod-sentences.ts'
import { counted } from '../../lib/trace/wording.ts'
import type { TestFile } from './test-file.ts'

export interface FileRunOptions {
  readonly title: string
  readonly runsDir: string
  /** Without it, the test gets a cluster of its own. */
  readonly running: FoundCluster | undefined
  readonly signal: AbortSignal
  onProgress(text: string): void
}

/** The namespace on a running cluster whose namespace `default` is in use. */
const spareNamespace = 'test-app'
const podReportMs = 10_000

export async function runTestFile(file: TestFile, options: FileRunOptions): Promise<Run> {
  const { title, runsDir, running, onProgress } = options
  const cluster = await (running ? attach(file, running, options) : start(file, options))
  try {
    const { items } = await cluster.client.resource(pods, 'default').list({ limit: 1 })
    const namespace = file.namespace ?? (items.length === 0 ? 'default' : spareNamespace)
    const placed = (objects: readonly NamedObject[]) =>
      objects.map((object) => ({ ...object, metadata: { namespace, ...object.metadata } }))
    onProgress(`installing in the namespace ${namespace}`)
    const deployed = deploy(cluster, {
      ...file.install,
      manifests: placed(file.install.manifests),
      namespace,
      publish: false,
      onProgress,
    })
    const app = await reportingPods(cluster, namespace, deployed, onProgress)
    const steps = file.plan.steps?.map((step) =>
      step.kind === 'upgrade' ? { ...step, manifests: placed(trusted(step.manifests)) } : step,
    )
    onProgress(`${counted(app.replicas.length, 'pod')} ready; starting the clients`)
    return await app.test(
      { ...file.plan, steps, onProgress },
      { ...file.client, title, runsDir, syncDisks: needsDisks(file) },
    )
  } finally {
    onProgress(running ? 'removing the application' : 'removing the cluster')
    await cluster.close().catch((error: unknown) => onProgress(`! ${messageOf(error)}`))
  }
}

/** While `work` takes long, says what the pods are waiting for, so that a user need not await the timeout. */
async function reportingPods<T>(
  cluster: Cluster,
  namespace: string,
  work: Promise<T>,
  onProgress: (text: string) => void,
): Promise<T> {
  let isDone = false
  const report = async (): Promise<void> => {
    for (;;) {
      await cluster.sleep(podReportMs)
      if (isDone) return
      const { items } = await cluster.client.resource(pods, namespace).list()
      const waiting = items.find((pod) => isPodActive(pod) && !isPodReady(pod))
      if (waiting && !isDone)
        onProgress(`${waiting.metadata.name} is ${describePod(podStatusEventOf(waiting))}`)
    }
  }
  // The loop ends with an error when the cluster closes.
  report().catch(() => {})
  return work.finally(() => {
    isDone = true
  })
}

export function needsDisks({ plan }: TestFile): boolean {
  return plan.steps?.some(({ kind }) => kind === 'power-cut') ?? false
}

/** The last node is reserved for the clients, so that no step hits them. */
async function start(file: TestFile, { signal, onProgress }: FileRunOptions): Promise<Cluster> {
  const count = file.cluster.nodes + 1
  onProgress(
    `starting Kubernetes ${file.cluster.kubernetesVersion} with ${counted(count - 1, 'node')}, and one for the clients`,
  )
  const volumeType = needsDisks(file) ? 'disk' : 'directory'
  const cluster = await startCluster({
    ...file.cluster,
    nodes: count,
    members: 1,
    runtime: 'runc',
    volumeType,
    signal,
  })
  try {
    const taints = [{ key: clientKey, effect: 'NoSchedule' }]
    await cluster.client.resource(nodes).patch(`n${count}`, { spec: { taints } }, { type: 'merge' })
    return cluster
  } catch (error) {
    await cluster.close()
    throw error
  }
}

function attach(
  file: TestFile,
  { dir, cluster }: FoundCluster,
  { signal, onProgress }: FileRunOptions,
): Promise<Cluster> {
  const { kubernetesVersion, images, timeoutMs } = file.cluster
  onProgress(`using the cluster ${cluster.name}, with ${counted(cluster.shape.nodes, 'node')}`)
  if (!cluster.isVersionNamed || cluster.kubernetesVersion !== kubernetesVersion)
    onProgress(
      `! it was not started with --kubernetes-version ${kubernetesVersion}, so it may accept what that release refuses`,
    )
  return attachCluster({ directory: dir, images, timeoutMs, signal })
}
