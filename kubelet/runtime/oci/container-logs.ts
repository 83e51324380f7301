/**
 * What containers say, in CRI's log format: one directory per pod, one file per attempt. The shims write;
 * here it is read, put aside when it grows long, taken away, and shown where log collectors look for it.
 *
 *     <rootDir>/logs/<namespace>_<pod>_<uid>/<container>/<attempt>.log
 *     <rootDir>/log-names/<pod>_<namespace>_<container>-<id>.log   → /var/log/pods/…
 *     /var/log/pods/<namespace>_<pod>_<uid>                        → <rootDir>/logs/…
 *     /var/log/containers/<pod>_<namespace>_<container>-<id>.log   → /var/log/pods/…
 *
 * A machine may have several nodes and clusters, and one /var/log. There each pod is a link of its own, whose
 * name has the pod's uid, so nobody meets anybody. A pod that mounts /var/log sees its own node's logs there
 * and no others (`views`): a collector on every node reads each line once.
 *
 * Source: kubelet `kuberuntime_logs.go`, `legacy.go` (names and links).
 */
import type { Files } from '../../../platform/files.ts'
import { messageOf } from '../../../platform/assert.ts'
import type { Log } from '../../../platform/log.ts'
import type { ContainerOwner } from '../oci-runtime.ts'
import type { StoredRecord } from './container-directory.ts'

type LoggedContainer = Pick<StoredRecord, 'id' | 'owner' | 'logPath'>
type LoggedPod = Pick<ContainerOwner, 'podNamespace' | 'podName' | 'podUid'>

const logBytesMax = 10 * 1024 * 1024

export interface ContainerLogsOptions {
  readonly files: Files
  readonly log: Log
  readonly rootDir: string
  /** Where the machine has its logs: `/var/log`. */
  readonly logDir: string
}

/** What pods of this node see at a place of the machine's file system, instead of what is there. */
export interface NodeView {
  readonly path: string
  readonly source: string
}

export function logViews({
  rootDir,
  logDir,
}: Pick<ContainerLogsOptions, 'rootDir' | 'logDir'>): readonly NodeView[] {
  return [
    { path: `${logDir}/pods`, source: `${rootDir}/logs` },
    { path: `${logDir}/containers`, source: `${rootDir}/log-names` },
  ]
}

const fileNameMax = 255

export class ContainerLogs {
  readonly #files: Files
  readonly #directory: string
  readonly #names: string
  readonly #logDir: string
  /** Undefined where the machine's log directory cannot be written. */
  #published: string | undefined

  /** Makes the directories. */
  constructor({ files, log, rootDir, logDir }: ContainerLogsOptions) {
    this.#files = files
    this.#directory = `${rootDir}/logs`
    this.#names = `${rootDir}/log-names`
    this.#logDir = logDir
    for (const directory of [this.#directory, this.#names]) files.makeDirectory(directory, { mode: 0o755 })
    try {
      for (const name of ['pods', 'containers']) files.makeDirectory(`${logDir}/${name}`)
      this.#published = logDir
    } catch (error) {
      log.warn("containers' logs are not shown in the machine's log directory", { error: messageOf(error) })
    }
  }

  directoryOf(pod: LoggedPod): string {
    return `${this.#directory}/${podName(pod)}`
  }

  pathOf(owner: Omit<ContainerOwner, 'kind'>): string {
    return `${this.directoryOf(owner)}/${owner.containerName}/${owner.attempt}.log`
  }

  /** Makes room for a container's log, and the names by which others find it. */
  open({ id, owner, logPath }: LoggedContainer): void {
    this.#files.makeDirectory(logPath.slice(0, logPath.lastIndexOf('/')))
    const pod = podName(owner)
    const target = `${this.#logDir}/pods/${pod}/${owner.containerName}/${owner.attempt}.log`
    const name = linkName(id, owner)
    this.#files.symlink(target, `${this.#names}/${name}`)
    if (this.#published === undefined) return
    this.#files.symlink(`${this.#directory}/${pod}`, `${this.#published}/pods/${pod}`)
    this.#files.symlink(target, `${this.#published}/containers/${name}`)
  }

  /** Bytes from a position on; none at the present end. */
  read(path: string, position: number, lengthMax: number): Uint8Array {
    if (!this.#files.exists(path)) return new Uint8Array()
    return this.#files.readBytes(path, { position, length: lengthMax })
  }

  length(path: string): number {
    return this.#files.stat(path)?.sizeBytes ?? 0
  }

  /** Puts a long log aside, in the place of the one before. True: its writer must open the file again. */
  rotate(path: string): boolean {
    if (this.length(path) < logBytesMax) return false
    this.#files.rename(path, `${path}.1`)
    this.#files.write(path, '', { append: true })
    return true
  }

  remove({ id, owner, logPath }: LoggedContainer): void {
    this.#files.remove(logPath)
    this.#files.remove(`${logPath}.1`)
    const name = linkName(id, owner)
    this.#files.remove(`${this.#names}/${name}`)
    if (this.#published !== undefined) this.#files.remove(`${this.#published}/containers/${name}`)
  }

  removePod(podUid: string): void {
    for (const name of this.#files.list(this.#directory)) {
      if (!name.endsWith(`_${podUid}`)) continue
      this.#files.remove(`${this.#directory}/${name}`)
      if (this.#published !== undefined) this.#files.remove(`${this.#published}/pods/${name}`)
    }
  }
}

function podName(owner: LoggedPod): string {
  return `${owner.podNamespace}_${owner.podName}_${owner.podUid}`
}

function linkName(id: string, owner: Omit<ContainerOwner, 'kind'>): string {
  const name = `${owner.podName}_${owner.podNamespace}_${owner.containerName}-${id}`
  return `${name.slice(0, fileNameMax - '.log'.length)}.log`
}
