/**
 * Tracks the containers of a node and processes their exits. All state is also on disk (see
 * `container-directory.ts`), so a restarted kubelet sees the same containers.
 *
 * Each exit is processed once: the status is recorded, runc's state and the cgroup are deleted, and the root
 * filesystem is unmounted. The record and the log remain until the container is removed. An exit is reported
 * even if those steps fail, and they are then tried again.
 */
import { pollingClock } from '../../../lib/platform/clock.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { unmountUnder } from '../../../lib/platform/host/mounts.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { treePath } from '../../../lib/platform/host/tree-path.ts'
import { isContainerId } from '../../state/ids.ts'
import { removeLargeTree } from '../../state/large-trees.ts'
import { RuntimeError } from '../oci-runtime.ts'
import type { Cgroups } from './cgroups.ts'
import {
  readContainer,
  type StoredContainer,
  type StoredEnd,
  type StoredProcess,
  writeJson,
} from './container-directory.ts'
import type { ContainerLogs } from './container-logs.ts'
import { type RuntimePrograms, runc } from './runc.ts'
import { parseExit } from './shim.ts'
import { isShimAlive, killShim, signalShim } from './shim-process.ts'
import { readTerminationMessage } from './termination-message.ts'

export interface ContainerTrackerOptions extends Pick<Platform, 'clock' | 'files' | 'log' | 'processes'> {
  readonly cgroups: Cgroups
  readonly rootDir: string
  readonly runtimes: RuntimePrograms
}

/** How often running containers are polled, in case a shim was killed and cannot report an exit. */
const relistMs = 10_000

export class ContainerTracker {
  readonly #options: ContainerTrackerOptions
  readonly #logs: ContainerLogs
  readonly #containers = new Map<string, StoredContainer>()
  readonly #exitsInFlight = new Map<string, Promise<void>>()
  /** The exited containers whose exit is not on disk yet, or whose resources are not freed yet. */
  readonly #unreleased = new Set<string>()
  readonly #listeners = new Set<(podUid: string) => void>()
  #watch: { close(): void } | undefined
  #relist: { cancel(): void } | undefined

  constructor(options: ContainerTrackerOptions, logs: ContainerLogs) {
    this.#options = options
    this.#logs = logs
  }

  /** Loads the existing containers and starts watching for exits. */
  async open(): Promise<void> {
    const { files, rootDir } = this.#options
    const exits = `${rootDir}/exits`
    for (const path of [`${rootDir}/containers`, exits]) files.makeDirectory(path, { mode: 0o711 })
    for (const id of files.list(`${rootDir}/containers`).filter(isContainerId)) {
      const stored = readContainer(files, this.directory(id))
      if (stored === undefined) {
        await this.discard(id)
      } else {
        const record = { ...stored.record, logPath: this.#logs.pathOf(stored.record.owner) }
        this.#containers.set(id, { ...stored, record })
        this.#logs.reopen(record)
        if (stored.end && files.exists(`${this.directory(id)}/upper`)) this.#unreleased.add(id)
      }
    }
    for (const name of files.list(exits)) {
      const id = name.replace(/\..*/, '')
      if (isContainerId(id) && !this.#containers.has(id)) files.remove(`${exits}/${name}`)
    }
    this.#watch = files.watch(exits, () => {
      // The directory may be missing, because the watch also fires when the node's directory is deleted.
      for (const id of files.exists(exits) ? files.list(exits) : []) this.#refreshInBackground(id)
    })
    this.#scheduleRelist()
  }

  async close(): Promise<void> {
    this.#watch?.close()
    this.#relist?.cancel()
    this.#listeners.clear()
    await Promise.all(this.#exitsInFlight.values())
  }

  directory(id: string): string {
    return treePath(this.#options.rootDir, 'containers', id)
  }

  exitFile(id: string): string {
    return `${this.#options.rootDir}/exits/${id}`
  }

  find(id: string): StoredContainer | undefined {
    return this.#containers.get(id)
  }

  /** @throws RuntimeError if the container does not exist */
  get(id: string): StoredContainer {
    const stored = this.#containers.get(id)
    if (stored === undefined) throw new RuntimeError('E_NO_CONTAINER', `no container ${id} on this node`)
    return stored
  }

  list(podUid: string | undefined): readonly StoredContainer[] {
    return [...this.#containers.values()].filter(
      ({ record }) => podUid === undefined || record.owner.podUid === podUid,
    )
  }

  /** Adds a container or replaces its record. */
  setRecord(record: StoredContainer['record']): void {
    const { files } = this.#options
    const directory = this.directory(record.id)
    files.makeDirectory(directory)
    files.chmod(directory, 0o711)
    writeJson(files, `${directory}/record.json`, record)
    const created = { process: undefined, startedAtMs: undefined, end: undefined }
    this.#containers.set(record.id, { ...(this.find(record.id) ?? created), record })
  }

  setProcess(id: string, process: StoredProcess): void {
    writeJson(this.#options.files, `${this.directory(id)}/process.json`, process)
    this.#containers.set(id, { ...this.get(id), process })
  }

  setStarted(id: string, startedAtMs: number): void {
    this.#options.files.write(`${this.directory(id)}/started`, String(startedAtMs))
    this.#containers.set(id, { ...this.get(id), startedAtMs })
  }

  /** A container that could not be started counts as exited with code 128, like CRI's StartError. */
  async setStartError(id: string, message: string): Promise<void> {
    await this.#exitsInFlight.get(id)
    const end: StoredEnd = {
      exitCode: 128,
      reason: 'StartError',
      finishedAtMs: this.#options.clock.wallMs(),
      wasOomKilled: false,
      isExitUnknown: false,
      terminationMessage: message,
    }
    await this.#finalize({ ...this.get(id), end })
  }

  subscribe(onExit: (podUid: string) => void): { close(): void } {
    this.#listeners.add(onExit)
    return {
      close: () => {
        this.#listeners.delete(onExit)
      },
    }
  }

  /** Processes the container's exit if it has exited. Does not wait for a running container. */
  async refresh(id: string): Promise<void> {
    const { files, processes } = this.#options
    const inFlight = this.#exitsInFlight.get(id)
    const stored = this.find(id)
    if (inFlight !== undefined || stored === undefined || stored.end !== undefined) return inFlight
    const { process, startedAtMs } = stored
    // Skip a container that has not started yet. A container with a start time but no pid was ended by a
    // power cut.
    if (process === undefined && startedAtMs === undefined) return
    if (process !== undefined && !files.exists(this.exitFile(id))) {
      if (processes.find(process.pid)?.startTicks === process.pidStartTicks) return
      // The shim has not reported the exit yet. Send it SIGCHLD, because the shim of an earlier release can
      // miss that signal.
      if (isShimAlive(processes, process)) return signalShim(processes, process, 'SIGCHLD')
    }
    await this.#processExit(stored)
  }

  /** Deletes a container in any state, except for its log. */
  async discard(id: string): Promise<void> {
    const { cgroups, files } = this.#options
    const stored = this.find(id)
    if (stored?.process === undefined) await killShim(this.#options, this.directory(id))
    // A record is written before `runc create`. Without one, a runc container with this id is not ours.
    if (stored !== undefined && (stored.end === undefined || this.#unreleased.has(id)))
      await runc(this.#options, stored.record.handler, ['delete', '--force', id])
    await this.#exitsInFlight.get(id)
    await this.#removeRootfs(id)
    // The container can have made its termination message huge, so removing it must not block.
    await removeLargeTree(this.#options, this.directory(id), 'termination')
    if (stored !== undefined) cgroups.remove(stored.record.cgroupsPath)
    for (const path of [this.exitFile(id), `${this.exitFile(id)}.new`]) files.remove(path)
    files.removeTree(this.directory(id))
    this.#containers.delete(id)
    this.#unreleased.delete(id)
  }

  /** Unmounts and deletes everything that the container could write to. */
  async #removeRootfs(id: string): Promise<void> {
    const directory = this.directory(id)
    await unmountUnder(this.#options, directory)
    // Remove overlayfs's `work/work` first. `upper` goes last, because `open` repeats the cleanup if it
    // exists.
    for (const names of [['work', 'work'], ['work'], ['volumes'], ['upper']])
      await removeLargeTree(this.#options, directory, ...names)
  }

  #scheduleRelist(): void {
    this.#relist = pollingClock(this.#options.clock).setTimer(relistMs, () => {
      this.#scheduleRelist()
      for (const { record, process, end } of this.#containers.values()) {
        this.#refreshInBackground(record.id)
        if (this.#unreleased.has(record.id)) void this.#release(record.id)
        if (end === undefined && process !== undefined && !record.shimRotatesLog)
          this.#rotate(record, process)
      }
    })
  }

  /** Rotates the log of a container whose shim, from release 0.5.0 or earlier, does not rotate it. */
  #rotate({ id, logPath }: StoredContainer['record'], process: StoredProcess): void {
    try {
      if (this.#logs.rotate(logPath)) signalShim(this.#options.processes, process, 'SIGHUP')
    } catch (error) {
      this.#options.log.warn("failed to rotate a container's log", { id, error: messageOf(error) })
    }
  }

  #refreshInBackground(id: string): void {
    this.refresh(id).catch((error: unknown) =>
      this.#options.log.error('failed to process a container exit', { id, error: messageOf(error) }),
    )
  }

  async #processExit(stored: StoredContainer): Promise<void> {
    const { cgroups, clock, files } = this.#options
    const { id, cgroupsPath, createdAtMs, fallsBackToLogs, logPath } = stored.record
    const exit = files.exists(this.exitFile(id)) ? parseExit(files.readText(this.exitFile(id))) : undefined
    const exitCode = exit?.exitCode ?? 137
    const end: StoredEnd = {
      exitCode,
      finishedAtMs: exit?.finishedAtMs ?? clock.wallMs(),
      wasOomKilled: cgroups.oomKills(cgroupsPath) > 0,
      isExitUnknown: exit === undefined,
      terminationMessage: readTerminationMessage(files, {
        path: `${this.directory(id)}/termination`,
        logPath: fallsBackToLogs && exitCode !== 0 ? logPath : undefined,
      }),
    }
    // A short-lived container can exit before its start time is recorded.
    await this.#finalize({ ...stored, startedAtMs: stored.startedAtMs ?? createdAtMs, end })
  }

  async #finalize(stored: StoredContainer): Promise<void> {
    const { id, owner } = stored.record
    this.#containers.set(id, stored)
    this.#unreleased.add(id)
    const released = this.#release(id)
    for (const listener of [...this.#listeners]) listener(owner.podUid)
    await released
  }

  /** Frees everything except the record and the log, and records the exit status. Never rejects. */
  #release(id: string): Promise<void> {
    const { files, log } = this.#options
    const { record, end } = this.get(id)
    const directory = this.directory(id)
    const recordExit = (): void => writeJson(files, `${directory}/ended.json`, end)
    const free = async (): Promise<void> => {
      await runc(this.#options, record.handler, ['delete', '--force', id])
      await this.#removeRootfs(id)
    }
    const release = async (): Promise<void> => {
      try {
        recordExit()
      } catch {
        // On a full disk, freeing the writable layer may make room.
        return free().then(recordExit)
      }
      await free()
    }
    const inFlight =
      this.#exitsInFlight.get(id) ??
      release()
        .then(() => {
          this.#unreleased.delete(id)
        })
        .catch((error: unknown) =>
          log.warn('failed to clean up after a container; retrying', { id, error: messageOf(error) }),
        )
        .finally(() => this.#exitsInFlight.delete(id))
    this.#exitsInFlight.set(id, inFlight)
    return inFlight
  }
}
