/**
 * `run/supervisor.json`: the control port and its token, readable only by the cluster's owner. It is ignored
 * if its process has exited, and in a copy of the directory.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { toHex } from '../../../lib/platform/encoding/hex.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import { ownsRecordedProcesses } from '../../host/ownership.ts'

export interface ControlFile {
  readonly pid: number
  /** The process's start time, to detect pid reuse. */
  readonly startTicks: number
  readonly port: number
  readonly token: string
}

/** The token is in the fragment, which browsers do not send. */
export function dashboardLink({ port, token }: ControlFile): string {
  return `http://127.0.0.1:${port}/#token=${token}`
}

/** Writes the file, readable by its owner only. */
export function writeControlFile(files: Files, path: string, control: ControlFile): void {
  files.write(path, `${JSON.stringify(control)}\n`, { mode: 0o600 })
}

/**
 * Does not throw, because a read-only disk must not interrupt a stop. A file that cannot be removed is
 * ignored once its process has exited.
 */
export function removeControlFile({ files, log }: Pick<Platform, 'files' | 'log'>, path: string): void {
  try {
    files.remove(path)
  } catch (error) {
    log.warn('cannot remove the control file', { error })
  }
}

/** Undefined if the cluster in `dir` has no running supervisor. */
export function readControlFile(
  platform: { readonly files: Files; readonly processes: Processes },
  dir: string,
): ControlFile | undefined {
  const path = clusterPaths(dir).control
  if (!platform.files.exists(path)) return undefined
  let parsed: unknown
  try {
    parsed = JSON.parse(platform.files.readText(path))
  } catch {
    return undefined // truncated by a crash
  }
  if (!isControlFile(parsed) || !ownsRecordedProcesses(platform.files, dir)) return undefined
  return platform.processes.find(parsed.pid)?.startTicks === parsed.startTicks ? parsed : undefined
}

function isControlFile(value: unknown): value is ControlFile {
  return (
    typeof value === 'object' &&
    value !== null &&
    'pid' in value &&
    typeof value.pid === 'number' &&
    'startTicks' in value &&
    typeof value.startTicks === 'number' &&
    'port' in value &&
    typeof value.port === 'number' &&
    'token' in value &&
    typeof value.token === 'string'
  )
}

export function newToken({ crypto }: Pick<Platform, 'crypto'>): string {
  return toHex(crypto.randomBytes(16))
}
