/**
 * Container logs in the CRI format: one directory per pod and one file per attempt. The shims write and
 * rotate them. This module reads and deletes them, and creates the symlinks that log collectors expect.
 *
 *     <rootDir>/logs/<namespace>_<pod>_<uid>/<container>/<attempt>.log
 *     <rootDir>/log-names/<pod>_<namespace>_<container>-<id>.log   → /var/log/pods/…
 *     /var/log/pods/<namespace>_<pod>_<uid>                        → <rootDir>/logs/…
 *     /var/log/containers/<pod>_<namespace>_<container>-<id>.log   → /var/log/pods/…
 *
 * Several nodes and clusters can share one /var/log; the ids in the link names prevent collisions. A pod that
 * mounts /var/log sees only its own node's logs (`logViews`), so a DaemonSet collects each line once.
 *
 * Source: kubelet `kuberuntime_logs.go`, `legacy.go` (names and links).
 */
import type { Files } from '../../../lib/platform/files.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Log } from '../../../lib/platform/log.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { isPodUid } from '../../state/ids.ts'
import { type OpenLog, openLogFiles } from '../log-files.ts'
import type { ContainerOwner } from '../oci-runtime.ts'
import type { StoredRecord } from './container-directory.ts'

type LoggedContainer = Pick<StoredRecord, 'id' | 'owner' | 'logPath'>
type LoggedPod = Pick<ContainerOwner, 'podNamespace' | 'podName' | 'podUid'>

export const containerLogBytesMax = 10 * 1024 * 1024

export interface ContainerLogsOptions {
  readonly files: Files
  readonly log: Log
  readonly rootDir: string
  /** The host's log directory: `/var/log`. */
  readonly logDir: string
}

/** Redirects a hostPath to a per-node directory. */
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
  readonly #log: Log
  readonly #directory: string
  readonly #names: string
  readonly #logDir: string
  /** The host's log directory, in which the links are published. Undefined if it cannot be written. */
  #published: string | undefined

  /** Creates the log directories. */
  constructor({ files, log, rootDir, logDir }: ContainerLogsOptions) {
    this.#files = files
    this.#log = log
    this.#directory = `${rootDir}/logs`
    this.#names = `${rootDir}/log-names`
    this.#logDir = logDir
    for (const directory of [this.#directory, this.#names]) files.makeDirectory(directory, { mode: 0o755 })
    try {
      for (const name of ['pods', 'containers']) files.makeDirectory(`${logDir}/${name}`)
      this.#published = logDir
    } catch (error) {
      log.warn("cannot link container logs into the host's log directory", { error: messageOf(error) })
    }
  }

  directoryOf(pod: LoggedPod): string {
    return `${this.#directory}/${podName(pod)}`
  }

  pathOf(owner: Omit<ContainerOwner, 'kind'>): string {
    return `${this.directoryOf(owner)}/${owner.containerName}/${owner.attempt}.log`
  }

  /** Creates the directory and the symlinks for a container's log. */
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

  /**
   * Recreates the symlinks of a container's log. They may have been lost, or may point to the previous
   * location of the node's directory.
   */
  reopen(container: LoggedContainer): void {
    try {
      this.open(container)
    } catch (error) {
      this.#log.warn("cannot link a container's log", { id: container.id, error: messageOf(error) })
    }
  }

  read(path: string, onChange: (() => void) | undefined): OpenLog {
    return openLogFiles({ files: this.#files, log: this.#log }, path, onChange)
  }

  /**
   * For a writer that does not rotate its log. Keeps one old file. Returns true if the writer must reopen it.
   */
  rotate(path: string): boolean {
    if ((this.#files.stat(path)?.sizeBytes ?? 0) < containerLogBytesMax) return false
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

  listPods(): readonly string[] {
    const links = this.#linksIn(this.#published && `${this.#published}/pods`, `${this.#directory}/`)
    return [...this.#podDirectories(), ...links]
      .map((name) => podUidIn(name))
      .filter(isDefined)
      .filter(isPodUid)
  }

  /** Also removes the links of containers whose records are lost. */
  removePod(podUid: string): void {
    const files = this.#files
    const isOwn = (path: string): boolean => podUidIn(path) === podUid
    const published = this.#published === undefined ? [] : [this.#published]
    for (const directory of [this.#names, ...published.map((root) => `${root}/containers`)])
      for (const link of this.#linksIn(directory, `_${podUid}/`)) files.remove(link)
    for (const root of published)
      for (const link of this.#linksIn(`${root}/pods`, podUid).filter(isOwn)) files.remove(link)
    for (const name of this.#podDirectories().filter(isOwn)) files.removeTree(this.#directory, name)
  }

  #podDirectories(): readonly string[] {
    const names = this.#files.list(this.#directory)
    return names.filter((name) => this.#files.stat(`${this.#directory}/${name}`)?.type === 'directory')
  }

  /**
   * The symbolic links in `directory` whose target contains `text`. Other nodes may remove theirs meanwhile.
   */
  #linksIn(directory: string | undefined, text: string): readonly string[] {
    if (directory === undefined) return []
    const paths = this.#files.list(directory).map((name) => `${directory}/${name}`)
    return paths.filter((path) => {
      try {
        return this.#files.readLink(path).includes(text)
      } catch {
        return false
      }
    })
  }
}

function podName(owner: LoggedPod): string {
  return `${owner.podNamespace}_${owner.podName}_${owner.podUid}`
}

/**
 * Extracts the uid from the path of a pod's log directory. Returns undefined if the last component does not
 * have the form that `podName` gives.
 */
function podUidIn(path: string): string | undefined {
  return /(?:^|\/)[a-z\d-]+_[a-z\d.-]+_([^_/]+)$/.exec(path)?.[1]
}

function linkName(id: string, owner: Omit<ContainerOwner, 'kind'>): string {
  const name = `${owner.podName}_${owner.podNamespace}_${owner.containerName}-${id}`
  return `${name.slice(0, fileNameMax - '.log'.length)}.log`
}
