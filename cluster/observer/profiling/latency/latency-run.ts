/** Records all processes of a cluster twice: during a load of writes, and while one Deployment starts. */
import type { KubeObject } from '../../../../lib/api/kind.ts'
import type { Deployment } from '../../../../lib/api/persisted.ts'
import { messageOf } from '../../../../lib/platform/assert.ts'
import { sleep, withDeadline } from '../../../../lib/platform/clock.ts'
import { isDefined } from '../../../../lib/platform/narrowing.ts'
import { machineMs } from '../../../../lib/platform/node/clock.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import type { TimelineEvents } from '../../../../lib/platform/instrumentation/timeline.ts'
import type { ProcessSpec } from '../../../definition/cluster-file.ts'
import { healthUrl } from '../../../host/health/health-client.ts'
import { type RunningLoad, startLoad } from '../load.ts'
import { type LoadApi, loadTimeoutMs } from '../load-api.ts'
import { switchTimeline } from '../profile-client.ts'
import { spanOfWrite, type TraceSpan } from './trace-file.ts'
import { type ClientTimes, type Recordings, type TracedWrite, traceWrites } from './write-stages.ts'

export interface LatencyRun {
  readonly platform: Platform
  readonly processes: readonly ProcessSpec[]
  readonly token: string
  readonly signal: AbortSignal
  readonly warn: (message: string) => void
}

export interface WriteProfile {
  readonly recordings: Recordings
  readonly writes: readonly TracedWrite[]
}

export interface DeploymentProfile {
  readonly spans: readonly TraceSpan[]
  /** Times since the request was sent. */
  readonly milestones: readonly { readonly name: string; readonly afterMs: number }[]
}

/** The last watch events may still be on their way when the load ends. */
const drainMs = 200

/** Profiles the writes of the cluster's own clients, and adds no load. */
export async function observeWrites(run: LatencyRun, durationMs: number): Promise<WriteProfile> {
  const recordings = await record(run, durationMs, () => sleep(run.platform.clock, durationMs, run.signal))
  return { recordings, writes: traceWrites(recordings, new Map()) }
}

/** Profiles creates of ConfigMaps. Each ConfigMap is deleted again, outside the measurement. */
export async function measureWrites(
  run: LatencyRun,
  api: LoadApi,
  { durationMs, clients }: { readonly durationMs: number; readonly clients: number },
): Promise<WriteProfile> {
  const { clock } = run.platform
  const path = `/api/v1/namespaces/${api.namespace}/configmaps`
  const times = new Map<string, ClientTimes>()
  const create = async (sequence: number): Promise<void> => {
    const name = `${api.namespace}-${sequence}`
    const own: ClientTimes = { sentMs: machineMs() }
    times.set(name, own)
    await api.call(
      'POST',
      path,
      { metadata: { name }, data: { value: 'x'.repeat(256) } },
      { 'audit-id': name },
    )
    own.respondedMs = machineMs()
    await api.call('DELETE', `${path}/${name}`)
  }
  const watch = await api.watch<KubeObject>(path, ({ metadata }) => {
    const own = times.get(metadata.name ?? '')
    if (own) own.watchedMs ??= machineMs()
  })
  const recordings = await record(run, durationMs, async () => {
    const load: RunningLoad = startLoad(clock, { run: create, close: () => sleep(clock, drainMs) }, clients)
    await sleep(clock, durationMs, run.signal).finally(() => load.stop())
    if (load.counts.failed) run.warn(`${load.counts.failed} writes failed: ${load.counts.lastError}`)
  }).finally(watch.cancel)
  return { recordings, writes: traceWrites(recordings, times).filter(({ id }) => times.has(id)) }
}

/** Applies a Deployment of one pod. If the pod does not become ready, the profile shows how far it came. */
export async function followDeployment(run: LatencyRun, api: LoadApi): Promise<DeploymentProfile> {
  const path = `/apis/apps/v1/namespaces/${api.namespace}/deployments`
  let startMs = 0
  let readyMs = 0
  const watch = await api.watch<Deployment>(path, ({ status }) => {
    if (status.readyReplicas) readyMs ||= machineMs()
  })
  const { clock } = run.platform
  const attempted = "wait for the Deployment's pod to be ready"
  const recordings = await record(run, loadTimeoutMs, () =>
    withDeadline({ clock, timeoutMs: loadTimeoutMs, attempted, parent: run.signal }, async (signal) => {
      startMs = machineMs()
      const headers = { 'content-type': 'application/apply-patch+yaml' }
      await api.call('PATCH', `${path}/web?fieldManager=skedia-profile`, deployment, headers)
      while (readyMs === 0) await sleep(clock, drainMs, signal)
    }).catch((error: unknown) => (run.signal.aborted ? Promise.reject(error) : run.warn(messageOf(error)))),
  ).finally(watch.cancel)
  const writes = traceWrites(recordings, new Map())
    .filter(({ request }) => request.includes(api.namespace))
    .sort((a, b) => a.endMs - b.endMs)
  const endOf = (pattern: RegExp) => writes.findLast(({ request }) => pattern.test(request))?.endMs
  const milestones = [
    { name: 'Deployment stored', atMs: writes[0]?.endMs },
    { name: 'ReplicaSet created', atMs: endOf(/^POST .*\/replicasets$/) },
    { name: 'pod created', atMs: endOf(/^POST .*\/pods$/) },
    { name: 'pod bound', atMs: endOf(/\/binding$/) },
    { name: 'pod ready', atMs: readyMs && endOf(/\/pods\/.*\/status$/) },
    { name: 'Deployment ready', atMs: readyMs },
  ]
    .map(({ name, atMs }) => (atMs ? { name, afterMs: atMs - startMs } : undefined))
    .filter(isDefined)
  const whole = { process: 'client', name: 'apply until ready', subject: `${api.namespace}/web`, startMs }
  return {
    milestones,
    spans: [
      { ...whole, endMs: readyMs || machineMs() },
      ...writes.map(spanOfWrite),
      ...spansFor(recordings, api.namespace).filter((span) => span.startMs >= startMs),
    ],
  }
}

/** The kubelet's operations and calls of webhooks do not name their object, so all of them are included. */
function spansFor(recordings: Recordings, namespace: string): readonly TraceSpan[] {
  return [...recordings].flatMap(([process, { spans }]) =>
    spans
      .filter(({ subject }) => subject === '' || subject.includes(namespace))
      .map((span) => ({ ...span, process })),
  )
}

async function record(run: LatencyRun, durationMs: number, work: () => Promise<void>): Promise<Recordings> {
  const switchAll = async (processes: readonly ProcessSpec[], forMs: number): Promise<Recordings> => {
    const answers = processes.map(async (spec): Promise<[string, TimelineEvents][]> => {
      try {
        const request = { healthUrl: healthUrl(spec), token: run.token, durationMs: forMs }
        return [[spec.name, await switchTimeline(run.platform, request)]]
      } catch (error) {
        run.warn(`${spec.name} is not recorded: ${messageOf(error)}`)
        return []
      }
    })
    return new Map((await Promise.all(answers)).flat())
  }
  const started = await switchAll(run.processes, durationMs + loadTimeoutMs)
  const stop = () =>
    switchAll(
      run.processes.filter(({ name }) => started.has(name)),
      0,
    )
  return await work().then(stop, async (error: unknown) => {
    await stop()
    throw error
  })
}

const labels = { app: 'web' }
const containers = [{ name: 'web', image: 'skedia.local/web:1' }]
const deployment = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web' },
  spec: {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers, terminationGracePeriodSeconds: 1 } },
  },
}
