/** Describes a cluster's processes for their mirror pods in kube-system. Pure. */
import type { ContainerState } from '../../lib/api/types.ts'
import type { HostProcess } from '../../kubelet/index.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import {
  type ClusterFile,
  clusterPaths,
  processesOfKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { type RelaySource, scrapeAnnotationsOf } from './metrics-relay.ts'
import type { ProcessView } from '../host/supervised-process.ts'
import { machinesOf, machineWith } from '../definition/machines.ts'
import { nodeNameOf } from '../definition/node-identity.ts'

/** The node of a process's mirror pod: that of its machine, otherwise the first. Kubelets have no pod. */
export function mirrorNodeOf(cluster: ClusterFile, spec: ProcessSpec): string | undefined {
  if (spec.kind === 'kubelet') return undefined
  return (
    spec.node ??
    machineWith(machinesOf(cluster), spec.name)?.name ??
    processesOfKind(cluster, 'proxy')[0]?.node
  )
}

/** `epochMs` is the wall time at which the monotonic clock was zero. */
export function hostProcessesOf(
  { cluster, dir, metricsToken }: RelaySource & { readonly dir: string },
  views: readonly ProcessView[],
  epochMs: number,
): readonly HostProcess[] {
  return views.flatMap((view): readonly HostProcess[] => {
    const spec = processNamed(cluster, view.name)
    const { name, kind } = spec
    const node = mirrorNodeOf(cluster, spec)
    if (node === undefined) return []
    return [
      {
        name,
        component: kind === 'store' || kind === 'front' ? kind : `kube-${kind}`,
        tier: kind === 'proxy' ? 'node' : 'control-plane',
        nodeName: nodeNameOf(cluster, node),
        address: cluster.network?.bridgeAddress,
        annotations: scrapeAnnotationsOf({ cluster, metricsToken }, spec),
        image: `skedia.local/${kind}:${cluster.skediaVersion}`,
        logFile: `${clusterPaths(dir).logs}/${name}.log`,
        command: commandOf(view),
        pid: view.pid,
        restarts: Math.max(0, (view.starts ?? 0) - 1),
        isReady: view.pid !== undefined && !view.isPaused,
        state: stateOf(view, epochMs),
      },
    ]
  })
}

/** Without Node's own flags. The store's token is hidden, because join tokens are derived from it. */
function commandOf({ kind, args = [kind] }: ProcessView): readonly string[] {
  const own = args.slice(args.indexOf(kind))
  return ['skedia', ...own.map((arg) => arg.replace(/^(--initial-cluster-token=).*/, '$1REDACTED'))]
}

function stateOf({ name, phase, startedMs, lastExit }: ProcessView, epochMs: number): ContainerState {
  if (startedMs !== undefined) return { running: { startedAt: formatTime(epochMs + startedMs) } }
  if (phase === 'waiting') return { waiting: { reason: 'CrashLoopBackOff', message: `exited: ${lastExit}` } }
  return { waiting: { reason: 'Stopped', message: `skedia start ${name} starts it` } }
}
