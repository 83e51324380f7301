/** `skedia profile --tool latency`: the stages of a write, and a trace of one Deployment. */
import { processNamed } from '../../cluster/definition/cluster-file.ts'
import {
  followDeployment,
  type LatencyRun,
  measureWrites,
  observeWrites,
  type WriteProfile,
} from '../../cluster/observer/profiling/latency/latency-run.ts'
import {
  spanOfWrite,
  type TraceSpan,
  traceFileOf,
} from '../../cluster/observer/profiling/latency/trace-file.ts'
import { openLoadApi } from '../../cluster/observer/profiling/load-api.ts'
import { withNodeAccess } from '../../cluster/network/rootless/node-tunnel.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { renderMilestones, renderStages } from '../output/latency-text.ts'
import {
  isUp,
  profilingToken,
  reportStem,
  type ProfileSession,
  fetchClusterStatus,
} from './profile-session.ts'

/** With `--no-load`, the trace has this many of the slowest writes. */
const tracedWritesMax = 500

/** Returns the path of the trace file. */
export async function profileLatency(session: ProfileSession, target: string): Promise<string> {
  const { platform, found, flags, signal, report, print } = session
  const named = target === 'leader' ? undefined : processNamed(found.cluster, target)
  if (named && (named.kind !== 'apiserver' || !flags.load))
    report('all processes are recorded; a target only chooses the apiserver for the built-in load', '!')
  const status = await fetchClusterStatus(session)
  const run: LatencyRun = {
    platform: withNodeAccess(platform, found),
    processes: found.cluster.processes.filter(({ name }) => isUp(status, name)),
    token: profilingToken(session),
    signal,
    warn: (message) => report(message, '!'),
  }
  const show = (profile: WriteProfile): WriteProfile => {
    if (profile.writes.length === 0) throw new Error('no write was stored during the recording')
    print(renderStages(profile))
    return profile
  }
  const save = (spans: readonly TraceSpan[]): string => {
    const path = `${reportStem(session, 'latency')}.trace.json`
    platform.files.write(path, traceFileOf(spans))
    return path
  }
  const { time: durationMs, clients = 1 } = flags
  const load = flags.load
    ? `${clients} ${clients === 1 ? 'client' : 'clients'} creating ConfigMaps`
    : 'no built-in load'
  report(`recording all processes for ${durationMs / 1000} s with ${load}`)
  if (!flags.load) {
    const { writes } = show(await observeWrites(run, durationMs))
    const slowest = writes.toSorted((a, b) => b.endMs - b.startMs - (a.endMs - a.startMs))
    return save(slowest.slice(0, tracedWritesMax).map(spanOfWrite))
  }
  const api = await openLoadApi(platform, found, named)
  try {
    show(await measureWrites(run, api, { durationMs, clients }))
    report('following one Deployment')
    const deployment = await followDeployment(run, api)
    print(renderMilestones(deployment))
    return save(deployment.spans)
  } finally {
    await api.close().catch((error) => run.warn(`cannot delete the load's data: ${messageOf(error)}`))
  }
}
