/** Plays scenarios on a new etcd, kube-apiserver, kube-controller-manager and kube-scheduler, on loopback. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { asKind } from '../../../lib/api/meta/as-kind.ts'
import { type ComponentClient, createApiClient } from '../../../lib/client/index.ts'
import { sleep, withDeadline } from '../../../lib/platform/clock.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { findKubeApiserver } from '../../e2e/kube-apiserver.ts'
import { UpstreamPlane } from '../../processes/upstream-plane.ts'
import { withFieldsSet } from '../../../harness/workloads/field-paths.ts'
import { createSharedObjects, nodeMonitor, recordedVersion, tickMs } from './control-plane.ts'
import { resourceOf, scenarioSampleOf } from './manifests.ts'
import { playAll } from './player.ts'
import type { UpstreamScenario } from './scenario.ts'
import type { Transcript } from './transcript.ts'

const port = 21_020
const answerTimeoutMs = 120_000

/** The path of kube-apiserver, if it is of the release that the transcripts are from. */
export function findRecordedRelease(): string | undefined {
  const binary = findKubeApiserver()
  return binary && execFileSync(binary, ['--version']).includes(`v${recordedVersion}.`) ? binary : undefined
}

export async function playOnKubernetes(scenarios: readonly UpstreamScenario[]): Promise<Transcript[]> {
  if (scenarios.length === 0) return []
  const binary = findRecordedRelease()
  if (!binary) throw new Error(`this needs etcd and the servers of Kubernetes ${recordedVersion} on the PATH`)
  const platform = createNodePlatform({ component: 'upstream', logLevel: 'silent' })
  const dir = `${tmpdir()}/skedia-scenarios-${port}`
  const flags = [
    '--enable-priority-and-fairness=false',
    '--max-mutating-requests-inflight=0',
    '--max-requests-inflight=0',
  ]
  const plane = new UpstreamPlane(platform, {
    binary,
    dir,
    ports: [port],
    etcdPort: port + 1,
    members: 1,
    flags,
  })
  const closers: (() => Promise<unknown> | void)[] = [() => plane.close()]
  const read = (name: string) => readFileSync(`${dir}/${name}`, 'utf8')
  try {
    await plane.start()
    const tls = {
      certificateAuthority: read('ca.crt'),
      certificate: read('leaf.crt'),
      privateKey: read('leaf.key'),
    }
    const client = createApiClient(platform, {
      servers: [`https://127.0.0.1:${port}`],
      tls,
      userAgent: 'scenario',
    })
    closers.push(() => client.close())
    await createSharedObjects(client)
    await plane.launch('scheduler', '--leader-elect=false')
    await plane.launch(
      'controller-manager',
      '--leader-elect=false',
      '--controllers=*,tokencleaner',
      `--node-monitor-period=${nodeMonitor.periodMs}ms`,
      `--node-monitor-grace-period=${nodeMonitor.graceMs}ms`,
    )
    return await playAll({ platform, client, tick: await startTicks(platform, client) }, scenarios)
  } finally {
    for (const close of closers.reverse()) await close()
  }
}

/**
 * A tick ends when the controller-manager has answered a change, and the scheduler has tried a pod. On a
 * busy machine ticks are therefore longer, and a cluster that is merely slow does not look settled.
 */
async function startTicks({ clock }: Platform, client: ComponentClient): Promise<() => Promise<void>> {
  const kind = resourceOf('ReplicaSet')
  await client
    .resource(kind, 'default')
    .create(withFieldsSet(scenarioSampleOf(kind, 'probe', 'shared'), { 'spec.replicas': 0 }))
  const sets = client.resource(replicaSets, 'default')
  const podClient = client.resource(pods, 'default')
  let count = 0
  let current: Promise<void> | undefined
  const probe = async (signal: AbortSignal) => {
    count += 1
    const name = `probe-${count}`
    await podClient.create(asKind('Pod', scenarioSampleOf(resourceOf('Pod'), name, 'nowhere')))
    const { metadata } = await sets.patch('probe', { spec: { minReadySeconds: count } }, { type: 'merge' })
    do await sleep(clock, tickMs, signal)
    while (
      (await sets.get('probe')).status.observedGeneration !== metadata.generation ||
      !(await podClient.get(name)).status.conditions
    )
    await podClient.delete(name)
    current = undefined
  }
  const deadline = {
    clock,
    timeoutMs: answerTimeoutMs,
    attempted: 'waiting for the controllers and the scheduler',
  }
  return () => (current ??= withDeadline(deadline, probe))
}
