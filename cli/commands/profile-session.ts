/** What the tools of `skedia profile` share. */
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import type { StoreLoadName } from '../../cluster/observer/profiling/store-workloads.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { ClinicTool } from '../../lib/platform/node/profiling/recorder.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ClusterFlags } from './cluster-flags.ts'

export interface ProfileFlags extends ClusterFlags {
  readonly tool: ClinicTool | 'cpu-prof' | 'latency'
  readonly scenario?: StoreLoadName
  readonly time: number
  readonly clients?: number
  readonly load: boolean
  readonly out: string
}

export interface ProfileSession {
  readonly platform: Platform
  readonly found: FoundCluster
  readonly flags: ProfileFlags
  readonly directory: string
  readonly signal: AbortSignal
  /** Prints progress to stderr. */
  readonly report: (line: string, mark?: string) => void
  /** Prints a table. */
  readonly print: (text: string) => void
}

export function fetchClusterStatus({ platform, found }: ProfileSession): Promise<ClusterStatus> {
  const control = requireControl(platform, found)
  return control.status().finally(() => control.close())
}

export function isUp({ members, processes }: ClusterStatus, name: string): boolean {
  return (
    members.some((row) => row.name === name && row.term !== null) ||
    processes.some((row) => row.name === name && row.pid !== null && row.state !== 'paused')
  )
}

export function profilingToken({ platform, found }: ProfileSession): string {
  return platform.files.readText(`${clusterPaths(found.dir).run}/fault-token`)
}

/** The path of a new report, without its extension. */
export function reportStem({ platform, directory }: ProfileSession, name: string): string {
  return `${directory}/${name}-${formatTime(platform.clock.wallMs()).replace(/[-:]/g, '')}`
}
