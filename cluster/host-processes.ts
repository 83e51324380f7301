/** A cluster's processes as its kubelets show them in kube-system. Pure. */
import type { ContainerState } from '../api/types.ts'
import type { HostProcess } from '../kubelet/index.ts'
import { formatTime } from '../platform/clock.ts'
import {
  type ClusterFile,
  clusterPaths,
  processesOfKind,
  processNamed,
  type ProcessSpec,
} from './cluster-file.ts'
import type { ProcessView } from './supervisor/supervised-process.ts'

/** The node that shows a process: a proxy's own, else the first. As in Kubernetes, a kubelet is no pod. */
export function showingNodeOf(cluster: ClusterFile, spec: ProcessSpec): string | undefined {
  return spec.kind === 'kubelet' ? undefined : (spec.node ?? processesOfKind(cluster, 'proxy')[0]?.node)
}

/** `epochMs`: the wall clock's time at zero of the monotonic one. */
export function hostProcessesOf(
  { cluster, dir }: { readonly cluster: ClusterFile; readonly dir: string },
  views: readonly ProcessView[],
  epochMs: number,
): readonly HostProcess[] {
  return views.flatMap((view): readonly HostProcess[] => {
    const spec = processNamed(cluster, view.name)
    const { name, kind } = spec
    const nodeName = showingNodeOf(cluster, spec)
    if (nodeName === undefined) return []
    return [
      {
        name,
        component: kind === 'store' || kind === 'front' ? kind : `kube-${kind}`,
        tier: kind === 'proxy' ? 'node' : 'control-plane',
        nodeName,
        image: `skedia.local/${kind}:${cluster.skediaVersion}`,
        logFile: `${clusterPaths(dir).logs}/${name}.log`,
        restarts: view.restarts,
        isReady: view.pid !== undefined && !view.isPaused,
        state: stateOf(view, epochMs),
      },
    ]
  })
}

function stateOf({ name, phase, startedMs, lastExit }: ProcessView, epochMs: number): ContainerState {
  if (startedMs !== undefined) return { running: { startedAt: formatTime(epochMs + startedMs) } }
  if (phase === 'waiting')
    return { waiting: { reason: 'CrashLoopBackOff', message: `it ended with ${lastExit}` } }
  return { waiting: { reason: 'Stopped', message: `skedia start ${name} starts it` } }
}
