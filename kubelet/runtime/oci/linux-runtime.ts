/**
 * The OCI verbs by runc (or crun) on Linux. See `container-directory` for what lies on disk and `shim` for
 * what outlives the kubelet.
 *
 * Invariants: a container's id exists at most once; its exit is settled once (limits read, runc's state and
 * cgroup freed, root file system unmounted) and its record and log stay until `remove`. Nothing is kept
 * only in memory: a second instance over the same directory sees the same containers.
 */
import type { Clock } from '../../../platform/clock.ts'
import type { Files } from '../../../platform/files.ts'
import type { Log } from '../../../platform/log.ts'
import { messageOf } from '../../../platform/assert.ts'
import type { Processes } from '../../../platform/processes.ts'
import {
  type ContainerRecord,
  type ContainerResources,
  type ContainerSpec,
  type ContainerUse,
  execOutputMax,
  type ExecResult,
  type ExecSession,
  type GroupResources,
  type OciRuntime,
  type ResourceTexts,
  RuntimeError,
  type RuntimeInfo,
} from '../oci-runtime.ts'
import { makeBundle, unmountRoot } from './bundle.ts'
import { type NodeRights, nodeRights } from './capabilities.ts'
import type { Cgroups } from './cgroups.ts'
import {
  readContainer,
  type StoredContainer,
  type StoredEnd,
  type StoredProcess,
  writeJson,
} from './container-directory.ts'
import { ContainerLogs } from './container-logs.ts'
import { openExecSession } from './exec-session.ts'
import { writeFifo } from './fifo.ts'
import { readTerminationMessage } from './termination-message.ts'
import { groupLimits } from './config-json.ts'
import { createPidNamespaces, type PidNamespaces } from './pid-namespace.ts'
import { isShimAlive, killShim, signalShim } from './shim-process.ts'
import { createFailure, parseExit, shimArguments, shimProgram } from './shim.ts'
import { possibleGroupPaths } from '../../control-groups.ts'

export interface LinuxRuntimeOptions {
  readonly clock: Clock
  readonly processes: Processes
  readonly files: Files
  readonly log: Log
  readonly cgroups: Cgroups
  readonly rootDir: string
  /** Where the machine has its logs: `/var/log`. */
  readonly logDir: string
  /** By the handler that a RuntimeClass names; '' is for pods without one. */
  readonly runtimes: RuntimePrograms
  /** Control group above all of this node's: `/skedia/demo/n1`. */
  readonly cgroupRoot: string
  readonly architecture: string
}

/** An OCI runtime, and where it keeps its own state (`/run/runc`). */
export interface RuntimeProgram {
  readonly program: string
  readonly root: string
}

export type RuntimePrograms = Readonly<Record<string, RuntimeProgram>> & { readonly '': RuntimeProgram }

const verbTimeoutMs = 120_000
/** How often living containers are looked at, in case a shim was killed and cannot tell. */
const relistMs = 10_000

/** Opens the runtime over its directory. */
export async function openLinuxRuntime(options: LinuxRuntimeOptions): Promise<OciRuntime> {
  const runtime = new LinuxRuntime(options)
  await runtime.open()
  return runtime
}

class LinuxRuntime implements OciRuntime {
  readonly #options: LinuxRuntimeOptions
  readonly #files: Files
  readonly #logs: ContainerLogs
  readonly #rights: NodeRights
  readonly #pidNamespaces: PidNamespaces
  readonly #containers = new Map<string, StoredContainer>()
  readonly #settling = new Map<string, Promise<void>>()
  readonly #listeners = new Set<(podUid: string | undefined) => void>()
  #watch: { close(): void } | undefined
  #relist: { cancel(): void } | undefined
  #execCount = 0
  #isClosed = false

  constructor(options: LinuxRuntimeOptions) {
    this.#options = options
    this.#files = options.files
    this.#logs = new ContainerLogs(options)
    this.#rights = nodeRights(options.files)
    this.#pidNamespaces = createPidNamespaces(options)
  }

  async open(): Promise<void> {
    const { rootDir, architecture } = this.#options
    for (const name of ['containers', 'exits'])
      this.#files.makeDirectory(`${rootDir}/${name}`, { mode: 0o711 })
    this.#files.write(this.#shimPath, shimProgram(architecture), { mode: 0o755 })
    for (const id of this.#files.list(`${rootDir}/containers`)) {
      const stored = readContainer(this.#files, this.#directory(id))
      if (stored !== undefined) this.#containers.set(id, stored)
      else await this.#discard(id, undefined)
    }
    this.#watch = this.#files.watch(`${rootDir}/exits`, () => this.#onExits())
    this.#scheduleRelist()
  }

  async info(): Promise<RuntimeInfo> {
    const { stdout } = await this.#options.processes.run({
      command: this.#program('').program,
      args: ['--version'],
      timeoutMs: 10_000,
    })
    const [, name = 'runc', version = 'unknown'] = /^(\S+) version (\S+)/.exec(stdout) ?? []
    const handlers = Object.keys(this.#options.runtimes)
    return { name, version: `${name}://${version}`, handlers, isReal: true }
  }

  async create(spec: ContainerSpec): Promise<readonly string[]> {
    if (this.#containers.has(spec.id))
      throw new RuntimeError('E_RUNTIME_CREATE', `container ${spec.id} exists already`)
    const directory = this.#directory(spec.id)
    const { owner } = spec
    const record = {
      version: 1,
      id: spec.id,
      owner,
      createdAtMs: this.#options.clock.wallMs(),
      cgroupsPath: `${this.#options.cgroupRoot}/${spec.cgroupParent}/${spec.id}`,
      logPath: this.#logs.pathOf(owner),
      hasTty: spec.hasTty,
      handler: spec.namespaces.runtimeHandler,
      runtime: this.#program(spec.namespaces.runtimeHandler),
      stopSignal: spec.stopSignal,
      fallsBackToLogs: spec.fallsBackToLogs,
    } as const
    const made: StoredContainer = { record, process: undefined, startedAtMs: undefined, end: undefined }
    this.#containers.set(spec.id, made)
    try {
      this.#files.makeDirectory(directory)
      this.#files.chmod(directory, 0o711)
      writeJson(this.#files, `${directory}/record.json`, record)
      const joined = { ...spec, namespaces: { ...spec.namespaces, pidPath: await this.#pidPathOf(spec) } }
      return await makeBundle({ ...this.#options, rights: this.#rights }, joined, {
        directory,
        cgroupsPath: record.cgroupsPath,
      })
    } catch (error) {
      await this.#discard(spec.id, made)
      if (error instanceof RuntimeError) throw error
      throw new RuntimeError('E_RUNTIME_CREATE', `failed to create the container: ${messageOf(error)}`)
    }
  }

  async start(id: string): Promise<ContainerRecord> {
    const stored = this.#stored(id)
    const directory = this.#directory(id)
    const startedAtMs = this.#options.clock.wallMs()
    try {
      const process = await this.#runShim(stored)
      writeJson(this.#files, `${directory}/process.json`, process)
      this.#containers.set(id, { ...stored, process })
      const result = await this.#runRuntime(stored.record.handler, ['start', id])
      if (result.code !== 0) throw new Error(result.stderr.trim())
    } catch (error) {
      const message = `failed to start container "${stored.record.owner.containerName}": ${messageOf(error)}`
      await this.#failStart(id, message)
      throw new RuntimeError('E_RUNTIME_START', message)
    }
    this.#files.write(`${directory}/started`, String(startedAtMs))
    this.#containers.set(id, { ...this.#stored(id), startedAtMs })
    return this.#recordOf(this.#stored(id))
  }

  async update(id: string, resources: ContainerResources, texts: ResourceTexts): Promise<void> {
    const stored = this.#stored(id)
    const { program, root } = this.#program(stored.record.handler)
    const result = await this.#options.processes.run({
      command: program,
      args: ['--root', root, 'update', '--resources', '-', id],
      input: JSON.stringify(groupLimits(resources)),
      timeoutMs: verbTimeoutMs,
      allowFailure: true,
    })
    if (result.code !== 0) throw new RuntimeError('E_RUNTIME_UPDATE', result.stderr.trim())
    const record = { ...stored.record, owner: { ...stored.record.owner, resources: texts } }
    writeJson(this.#files, `${this.#directory(id)}/record.json`, record)
    this.#containers.set(id, { ...this.#stored(id), record })
  }

  async state(id: string): Promise<ContainerRecord | undefined> {
    await this.#settle(id)
    const stored = this.#containers.get(id)
    return stored && this.#recordOf(stored)
  }

  async list(podUid?: string): Promise<readonly ContainerRecord[]> {
    const wanted = () =>
      [...this.#containers.values()].filter(
        ({ record }) => podUid === undefined || record.owner.podUid === podUid,
      )
    for (const stored of wanted()) await this.#settle(stored.record.id)
    return wanted().map((stored) => this.#recordOf(stored))
  }

  async kill(id: string, signal: string): Promise<boolean> {
    const stored = this.#containers.get(id)
    if (stored === undefined || stored.end !== undefined) return false
    const result = await this.#runRuntime(stored.record.handler, ['kill', id, signal])
    if (result.code === 0) return true
    await this.#settle(id)
    return false
  }

  async remove(id: string): Promise<void> {
    await this.#settling.get(id)
    const stored = this.#containers.get(id)
    if (stored === undefined) return
    if (stored.process !== undefined && stored.end === undefined) {
      await this.kill(id, 'SIGKILL')
      await this.#settle(id)
    }
    await this.#discard(id, stored)
    this.#logs.remove(stored.record)
  }

  async setGroup(path: string, resources: GroupResources): Promise<void> {
    this.#options.cgroups.set(`${this.#options.cgroupRoot}/${path}`, resources)
  }

  async closePidNamespace(podUid: string): Promise<void> {
    this.#pidNamespaces.close(podUid)
  }

  async releasePod(podUid: string): Promise<void> {
    this.#pidNamespaces.close(podUid)
    const { cgroupRoot, cgroups } = this.#options
    for (const path of possibleGroupPaths(podUid)) cgroups.remove(`${cgroupRoot}/${path}`)
    this.#logs.removePod(podUid)
  }

  async exec(
    id: string,
    command: readonly string[],
    { timeoutMs, signal }: Parameters<OciRuntime['exec']>[2],
  ): Promise<ExecResult> {
    const { record } = this.#stored(id)
    this.#execCount += 1
    const pidFile = `${this.#directory(id)}/exec-${this.#execCount}.pid`
    const { program, root } = this.#program(record.handler)
    const args = ['--root', root, 'exec', '--pid-file', pidFile, record.id, ...command]
    try {
      const { processes } = this.#options
      const result = await processes.run({ command: program, args, timeoutMs, signal, allowFailure: true })
      return {
        exitCode: result.code ?? 137,
        output: `${result.stdout}${result.stderr}`.slice(0, execOutputMax),
      }
    } catch (error) {
      // Past its time: the command itself must end too, not only runc which waits for it.
      if (this.#files.exists(pidFile)) this.#killInContainer(id, Number(this.#files.readText(pidFile)))
      throw new RuntimeError(
        'E_RUNTIME_EXEC',
        `command ${JSON.stringify(command)} was ended${signal?.aborted ? '' : ` after ${timeoutMs} ms`}: ${messageOf(error)}`,
      )
    } finally {
      this.#files.remove(pidFile)
    }
  }

  async openExec(
    id: string,
    options: { readonly command: readonly string[]; readonly hasTty: boolean; readonly hasStdin: boolean },
  ): Promise<ExecSession> {
    const stored = this.#stored(id)
    if (stored.end !== undefined || stored.startedAtMs === undefined) {
      throw new RuntimeError(
        'E_NO_CONTAINER',
        `container ${stored.record.owner.containerName} is not running`,
      )
    }
    const { program, root } = this.#program(stored.record.handler)
    return openExecSession(this.#options.processes, { runtime: program, runtimeRoot: root, id, ...options })
  }

  async writeInput(id: string, bytes: Uint8Array): Promise<void> {
    const fifo = `${this.#directory(id)}/stdin`
    if (!this.#files.exists(fifo))
      throw new RuntimeError('E_NO_CONTAINER', `container ${id} has no open standard input (stdin: true)`)
    await writeFifo(this.#options.clock, fifo, bytes)
  }

  async closeInput(id: string): Promise<void> {
    const { process, end } = this.#stored(id)
    if (process !== undefined && end === undefined) signalShim(this.#options.processes, process, 'SIGUSR1')
  }

  async resize(id: string, size: { readonly width: number; readonly height: number }): Promise<void> {
    const { process } = this.#stored(id)
    if (process === undefined) return
    // The container's own end of its terminal, reached through its first process.
    const args = ['-F', `/proc/${process.pid}/fd/0`, 'cols', String(size.width), 'rows', String(size.height)]
    await this.#options.processes.run({ command: 'stty', args, timeoutMs: 2000, allowFailure: true })
  }

  readLog(id: string, position: number, lengthMax: number): Uint8Array {
    return this.#logs.read(this.#stored(id).record.logPath, position, lengthMax)
  }

  logLength(id: string): number {
    return this.#logs.length(this.#stored(id).record.logPath)
  }

  watchLog(id: string, onChange: () => void): { close(): void } {
    const stored = this.#stored(id)
    const watch = this.#files.watch(stored.record.logPath, onChange)
    const listener = (podUid: string | undefined) => {
      if (podUid === undefined || podUid === stored.record.owner.podUid) onChange()
    }
    this.#listeners.add(listener)
    return {
      close: () => {
        watch.close()
        this.#listeners.delete(listener)
      },
    }
  }

  async usage(id: string): Promise<ContainerUse | undefined> {
    const stored = this.#containers.get(id)
    return stored && this.#options.cgroups.usage(stored.record.cgroupsPath)
  }

  writablePaths(id: string): readonly string[] {
    const stored = this.#containers.get(id)
    if (stored === undefined) return []
    const directory = this.#directory(id)
    return [`${directory}/upper`, `${directory}/volumes`, stored.record.logPath, `${stored.record.logPath}.1`]
  }

  subscribe(onChange: (podUid: string | undefined) => void): { close(): void } {
    this.#listeners.add(onChange)
    return { close: () => void this.#listeners.delete(onChange) }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#watch?.close()
    this.#relist?.cancel()
    this.#listeners.clear()
    await Promise.all(this.#settling.values())
  }

  get #shimPath(): string {
    return `${this.#options.rootDir}/shim.pl`
  }

  /** The PID namespace that a container joins; a pod's is made for its first container. */
  async #pidPathOf({
    sharesPidsWith: others,
    owner,
    cgroupParent,
    namespaces,
  }: ContainerSpec): Promise<string | undefined> {
    if (others !== 'pod') return others && `/proc/${this.#stored(others.containerId).process?.pid}/ns/pid`
    const path = `${this.#options.cgroupRoot}/${cgroupParent}/pause`
    return await this.#pidNamespaces.open(owner.podUid, namespaces, (pid) =>
      this.#options.cgroups.join(path, pid),
    )
  }

  #directory(id: string): string {
    return `${this.#options.rootDir}/containers/${id}`
  }

  #stored(id: string): StoredContainer {
    const stored = this.#containers.get(id)
    if (stored === undefined) throw new RuntimeError('E_NO_CONTAINER', `no container ${id} on this node`)
    return stored
  }

  /** The program of a handler; of one that the node has no more, the usual one. */
  #program(handler: string | undefined): RuntimeProgram {
    const { runtimes } = this.#options
    return runtimes[handler ?? ''] ?? runtimes['']
  }

  #runRuntime(handler: string | undefined, args: readonly string[]) {
    const { program, root } = this.#program(handler)
    return this.#options.processes.run({
      command: program,
      args: ['--root', root, ...args],
      timeoutMs: verbTimeoutMs,
      allowFailure: true,
    })
  }

  /** Has the runtime make the container's first process, which waits for `start`. */
  async #runShim({ record }: StoredContainer): Promise<StoredProcess> {
    const { processes, rootDir } = this.#options
    const { program, root } = this.#program(record.handler)
    const directory = this.#directory(record.id)
    const stdin = `${directory}/stdin`
    this.#logs.open(record)
    const result = await processes.run({
      command: 'perl',
      args: shimArguments({
        program: this.#shimPath,
        runtime: program,
        runtimeRoot: root,
        bundle: directory,
        id: record.id,
        log: record.logPath,
        exitFile: `${rootDir}/exits/${record.id}`,
        stdin: this.#files.exists(stdin) ? stdin : undefined,
        hasTty: record.hasTty === true,
      }),
      timeoutMs: verbTimeoutMs,
      allowFailure: true,
    })
    const [, pid, shimPid] = /^ok (\d+) (\d+)/.exec(result.stdout) ?? []
    if (pid === undefined || shimPid === undefined)
      throw new Error(createFailure(result.stderr || `exit ${result.code}`))
    const ticks = (id: number) => processes.find(id)?.startTicks ?? 0
    const [own, shim] = [Number(pid), Number(shimPid)]
    return { pid: own, pidStartTicks: ticks(own), shimPid: shim, shimStartTicks: ticks(shim) }
  }

  #onExits(): void {
    const directory = `${this.#options.rootDir}/exits`
    // Gone when somebody takes the whole node's directory away.
    for (const id of this.#files.exists(directory) ? this.#files.list(directory) : []) {
      const stored = this.#containers.get(id)
      if (stored === undefined || stored.end !== undefined) continue
      this.#settleLater(id)
    }
  }

  #scheduleRelist(): void {
    if (this.#isClosed) return
    this.#relist = this.#options.clock.setTimer(relistMs, () => {
      for (const [id, stored] of this.#containers) {
        if (stored.end !== undefined || stored.process === undefined) continue
        if (!this.#isRunning(stored.process)) this.#settleLater(id)
        else if (this.#logs.rotate(stored.record.logPath))
          signalShim(this.#options.processes, stored.process, 'SIGHUP')
      }
      this.#scheduleRelist()
    })
  }

  #tell(podUid: string | undefined): void {
    for (const listener of [...this.#listeners]) listener(podUid)
  }

  #settleLater(id: string): void {
    this.#settle(id).catch((error: unknown) =>
      this.#options.log.error('cannot settle an ended container', { id, error: messageOf(error) }),
    )
  }

  /** True while the shim or, should it have been killed, the container itself lives. */
  #isRunning(process: StoredProcess): boolean {
    const { processes } = this.#options
    return (
      isShimAlive(processes, process) || processes.find(process.pid)?.startTicks === process.pidStartTicks
    )
  }

  /** Takes note of a container's end, once. Returns at once while it lives. */
  #settle(id: string): Promise<void> {
    const running = this.#settling.get(id)
    if (running !== undefined) return running
    const stored = this.#containers.get(id)
    if (stored === undefined || stored.end !== undefined || stored.process === undefined)
      return Promise.resolve()
    const exitFile = `${this.#options.rootDir}/exits/${id}`
    const hasExit = this.#files.exists(exitFile)
    if (!hasExit && this.#isRunning(stored.process)) return Promise.resolve()
    const settling = this.#finish(
      id,
      stored,
      hasExit || this.#files.exists(exitFile) ? exitFile : undefined,
    ).finally(() => this.#settling.delete(id))
    this.#settling.set(id, settling)
    return settling
  }

  async #finish(id: string, stored: StoredContainer, exitFile: string | undefined): Promise<void> {
    const exit = exitFile === undefined ? undefined : parseExit(this.#files.readText(exitFile))
    const exitCode = exit?.exitCode ?? 137
    const end: StoredEnd = {
      exitCode,
      finishedAtMs: exit?.finishedAtMs ?? this.#options.clock.wallMs(),
      wasOomKilled: this.#options.cgroups.oomKills(stored.record.cgroupsPath) > 0,
      isExitUnknown: exit === undefined,
      terminationMessage: readTerminationMessage(this.#files, {
        path: `${this.#directory(id)}/termination`,
        logPath: stored.record.fallsBackToLogs && exitCode !== 0 ? stored.record.logPath : undefined,
      }),
    }
    // A container that ended before `start` had written its mark was started all the same.
    const startedAtMs =
      stored.startedAtMs ?? this.#containers.get(id)?.startedAtMs ?? stored.record.createdAtMs
    await this.#conclude(id, { ...stored, startedAtMs, end })
  }

  /**
   * A container whose first process could not be started has ended all the same, as 128 (CRI's StartError).
   */
  async #failStart(id: string, message: string): Promise<void> {
    await this.#settling.get(id)
    const end: StoredEnd = {
      exitCode: 128,
      reason: 'StartError',
      finishedAtMs: this.#options.clock.wallMs(),
      wasOomKilled: false,
      isExitUnknown: false,
      terminationMessage: message,
    }
    await this.#conclude(id, { ...this.#stored(id), end })
  }

  /** Keeps how it ended, and frees everything but its record and its log. */
  async #conclude(id: string, stored: StoredContainer): Promise<void> {
    const directory = this.#directory(id)
    writeJson(this.#files, `${directory}/ended.json`, stored.end)
    this.#containers.set(id, stored)
    // Whoever looked first, every worker hears of it.
    this.#tell(stored.record.owner.podUid)
    await this.#runRuntime(stored.record.handler, ['delete', '--force', id])
    await unmountRoot(this.#options, directory)
    for (const name of ['upper', 'work', 'volumes']) this.#files.remove(`${directory}/${name}`)
  }

  /** Takes away all of a container, however far it came. */
  async #discard(id: string, stored: StoredContainer | undefined): Promise<void> {
    if (stored?.end === undefined) {
      if (stored?.process === undefined) await killShim(this.#options, this.#directory(id))
      // The record is written first. Without one, a runc container with this name is somebody else's.
      if (stored !== undefined) await this.#runRuntime(stored?.record.handler, ['delete', '--force', id])
      await unmountRoot(this.#options, this.#directory(id))
    }
    if (stored !== undefined) this.#options.cgroups.remove(stored.record.cgroupsPath)
    this.#containers.delete(id)
    this.#files.remove(this.#directory(id))
    this.#files.remove(`${this.#options.rootDir}/exits/${id}`)
  }

  /** Kills `pid` only if it is in the container's cgroup: it may have exited and been reused. */
  #killInContainer(id: string, pid: number): void {
    try {
      if (this.#files.readText(`/proc/${pid}/cgroup`).split(/[/\n]/).includes(id))
        this.#options.processes.kill(pid, 'SIGKILL')
    } catch {
      // The process has exited.
    }
  }

  #recordOf(stored: StoredContainer): ContainerRecord {
    const { record, startedAtMs, end } = stored
    const known = {
      ...record.owner,
      id: record.id,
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
}
