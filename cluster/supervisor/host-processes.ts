/** Lists a supervisor's processes in `run/`: for its successor, and for their mirror pods in kube-system. */
import type { ContainerState } from '../../lib/api/types.ts'
import type { HostProcessEntry } from '../../kubelet/index.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import {
  type ClusterFile,
  clusterPaths,
  processesOfKind,
  processNamed,
  type ProcessSpec,
} from '../definition/cluster-file.ts'
import { type RelaySource, scrapeAnnotationsOf } from './metrics-relay.ts'
import { recordChildren } from '../host/orphans.ts'
import type { RecordedChild } from '../host/ownership.ts'
import type { ProcessView } from '../host/supervised-process.ts'
import { machinesOf, machineWith } from '../definition/machines.ts'
import { nodeNameOfId } from '../definition/node-identity.ts'
import type { Watchdog } from './watchdog.ts'

interface Listing extends RelaySource {
  readonly views: readonly ProcessView[]
  readonly watchdog: Watchdog | undefined
  /** The wall time at which the views' monotonic clock was zero. */
  readonly epochMs: number
}

interface Options {
  readonly platform: Platform
  readonly dir: string
  readonly log: Platform['log']
  readonly isStandby?: boolean | undefined
}

export class ProcessFiles {
  readonly #options: Options
  readonly #read: () => Listing
  #state: 'standby' | 'written' | 'due'
  #recorded: readonly RecordedChild[] = []

  constructor(options: Options, read: () => Listing) {
    this.#options = options
    this.#read = read
    this.#state = options.isStandby ? 'standby' : 'written'
  }

  /** Call this once the former supervisor no longer owns the files. */
  endStandby(): void {
    if (this.#state === 'standby') this.#state = 'written'
  }

  /** The changes of one turn of the event loop share one write. */
  writeSoon(): void {
    if (this.#state !== 'written') return
    this.#state = 'due'
    this.#options.platform.clock.setTimer(0, () => {
      this.#state = 'written'
      this.write()
    })
  }

  /** Also informs the watchdog, which must know the same processes as the files. */
  write(): void {
    const { platform, dir, log } = this.#options
    const listing = this.#read()
    const paths = clusterPaths(dir)
    listing.watchdog?.inform()
    // The watchdog comes first, so that it is also killed first.
    const running = [listing.watchdog?.view() ?? [], listing.views]
      .flat()
      .map(({ name, pid }) => (pid === undefined ? undefined : { name, pid }))
      .filter(isDefined)
    try {
      this.#recorded = recordChildren(platform, paths.children, running, this.#recorded)
      platform.files.write(paths.hostProcesses, JSON.stringify(hostProcessesOf(dir, listing)), {
        mode: 0o600,
      })
    } catch (error) {
      // A full disk must not stop the cluster. The next change retries.
      log.warn('cannot record the running processes', { error })
    }
  }
}

/** The node of a process's mirror pod: that of its machine, otherwise the first. Kubelets have no pod. */
export function mirrorNodeOf(cluster: ClusterFile, spec: ProcessSpec): string | undefined {
  if (spec.kind === 'kubelet') return undefined
  return (
    spec.node ??
    machineWith(machinesOf(cluster), spec.name)?.name ??
    processesOfKind(cluster, 'proxy')[0]?.node
  )
}

function hostProcessesOf(
  dir: string,
  { cluster, metricsToken, views, epochMs }: Listing,
): readonly HostProcessEntry[] {
  return views
    .map((view): HostProcessEntry | undefined => {
      const spec = processNamed(cluster, view.name)
      const { name, kind } = spec
      const node = mirrorNodeOf(cluster, spec)
      if (node === undefined) return undefined
      return {
        name,
        component: kind === 'store' || kind === 'front' ? kind : `kube-${kind}`,
        tier: kind === 'proxy' ? 'node' : 'control-plane',
        nodeName: nodeNameOfId(cluster, node),
        address: cluster.network?.bridgeAddress,
        annotations: scrapeAnnotationsOf({ cluster, metricsToken }, spec),
        image: `skedia.local/${kind}:${cluster.skediaVersion}`,
        logFile: `${clusterPaths(dir).logs}/${name}.log`,
        command: commandOf(view),
        pid: view.pid,
        restarts: Math.max(0, (view.starts ?? 0) - 1),
        isReady: view.pid !== undefined && !view.isPaused,
        state: stateOf(view, epochMs),
      }
    })
    .filter(isDefined)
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
