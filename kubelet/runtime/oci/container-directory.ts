/**
 * The on-disk state of a container, from which a restarted kubelet recovers it. The record is written first,
 * followed by one small file per lifecycle step.
 *
 *     containers/<id>/record.json   identity and owner
 *                     config.json   the OCI bundle, with rootfs/, upper/ and work/
 *                     shim.json     pid of the shim, written by the shim before it runs the runtime
 *                     process.json  pids of the container and the shim, once created
 *                     started       start time in Unix milliseconds
 *                     frozen        while a fault has stopped its processes
 *                     ended.json    exit code and termination message
 *     exits/<id>                    written by the shim when the container exits
 *
 * None of them is synced. After a power cut, the pod's status stands in for them; see `lost-records.ts`.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { readState } from '../../state/state-files.ts'
import type { ContainerOwner, ContainerRecord, ResolvedUser } from '../oci-runtime.ts'

export interface StoredRecord {
  readonly version: 1
  readonly id: string
  readonly owner: ContainerOwner
  readonly createdAtMs: number
  readonly cgroupsPath: string
  /** Where the log was when the container was created. The node's directory may have moved since. */
  readonly logPath: string
  readonly fallsBackToLogs: boolean
  readonly hasTty?: boolean
  /** Absent before 0.6.0, when the kubelet rotated the log. */
  readonly shimRotatesLog?: true
  /** The RuntimeClass handler; absent for the default runtime. */
  readonly handler?: string
  /** This and `stopSignal` allow stopping the container without a kubelet. Absent in 0.1.0 records. */
  readonly runtime?: { readonly program: string; readonly root: string }
  readonly stopSignal?: string | undefined
  /** Added once the bundle exists. Absent in records before 0.3.0. */
  readonly user?: ResolvedUser
}

export interface StoredProcess {
  readonly pid: number
  readonly pidStartTicks: number
  readonly shimPid: number
  readonly shimStartTicks: number
}

export interface StoredEnd {
  readonly exitCode: number
  /** The container failed to start. */
  readonly reason?: 'StartError'
  readonly finishedAtMs: number
  readonly wasOomKilled: boolean
  readonly isExitUnknown: boolean
  readonly terminationMessage: string
}

/** The contents of a container's state files. */
export interface StoredContainer {
  readonly record: StoredRecord
  readonly process: StoredProcess | undefined
  readonly startedAtMs: number | undefined
  readonly end: StoredEnd | undefined
}

/** Returns undefined if the record is missing or corrupt, as after a crash during creation. */
export function readContainer(files: Files, directory: string): StoredContainer | undefined {
  const record = readState<StoredRecord>(files, `${directory}/record.json`)
  if (record?.version !== 1) return undefined
  return {
    record,
    process: readState<StoredProcess>(files, `${directory}/process.json`),
    startedAtMs: readState<number>(files, `${directory}/started`),
    end: readState<StoredEnd>(files, `${directory}/ended.json`),
  }
}

export function writeJson(files: Files, path: string, value: unknown): void {
  files.write(path, `${JSON.stringify(value)}\n`)
}

export function toContainerRecord(stored: StoredContainer): ContainerRecord {
  const { record, startedAtMs, end } = stored
  const known = {
    ...record.owner,
    id: record.id,
    user: record.user,
    createdAtMs: record.createdAtMs,
    ...(startedAtMs === undefined ? {} : { startedAtMs }),
  }
  if (end === undefined) return { ...known, state: startedAtMs === undefined ? 'created' : 'running' }
  return {
    ...known,
    state: 'exited',
    exitCode: end.exitCode,
    finishedAtMs: end.finishedAtMs,
    wasOomKilled: end.wasOomKilled,
    isExitUnknown: end.isExitUnknown,
    hasNotStarted: end.reason === 'StartError',
    ...(end.terminationMessage === '' ? {} : { terminationMessage: end.terminationMessage }),
  }
}
