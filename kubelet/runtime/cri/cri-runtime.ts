/**
 * Implements the runtime interface over the CRI. The runtime owns all state. This class caches it, refreshing
 * after each call and by relisting every second, like upstream's PLEG. While the runtime is unreachable, the
 * cache is kept and the node is NotReady.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import type { Files } from '../../../lib/platform/files.ts'
import type { Log } from '../../../lib/platform/log.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { possibleGroupPaths } from '../../pods/control-groups.ts'
import { type RpcClient, unlessNotFound } from '../../rpc/socket-rpc.ts'
import type { OpenLog } from '../log-files.ts'
import type { Cgroups } from '../oci/cgroups.ts'
import type { ContainerLogs } from '../oci/container-logs.ts'
import { readTerminationMessage } from '../oci/termination-message.ts'
import { seccompDirsOf, seccompPathOf } from '../oci/seccomp.ts'
import {
  type ContainerRecord,
  type ContainerResources,
  type ContainerSpec,
  type ContainerStats,
  execOutputMax,
  type ExecResult,
  type GroupResources,
  type RemoteRuntime,
  type ResourceTexts,
  RuntimeError,
  type RuntimeInfo,
  type StreamRequest,
} from '../oci-runtime.ts'
import {
  containerConfigOf,
  type ContainerAnnotation,
  criResourcesOf,
  nodeLabels,
  parseAnnotation,
} from './configs.ts'
import type { CriSandboxes } from './cri-sandboxes.ts'
import { cri, type CriStatus } from './messages.ts'

const relistMs = 1000
/**
 * StopContainer sends SIGKILL after this timeout. It is very long because the kubelet enforces the grace
 * period itself.
 */
const stopTimeoutSeconds = 7 * 86_400
const stateOrder = ['created', 'running', 'exited'] as const

interface CriRuntimeOptions {
  readonly clock: Clock
  readonly files: Files
  readonly log: Log
  readonly client: RpcClient
  readonly info: RuntimeInfo
  readonly sandboxes: CriSandboxes
  readonly logs: ContainerLogs
  readonly cgroups: Cgroups
  readonly cgroupRoot: string
  readonly nodeName: string
  readonly rootDir: string
}

interface Entry {
  readonly criId: string
  readonly fallsBackToLogs: boolean
  record: ContainerRecord
}

export class CriRuntime implements RemoteRuntime {
  readonly #options: CriRuntimeOptions
  readonly #client: RpcClient
  readonly #tasks: TaskGroup
  /** By the kubelet's id. */
  readonly #entries = new Map<string, Entry>()
  readonly #listeners = new Set<(podUid: string | undefined) => void>()

  constructor(options: CriRuntimeOptions) {
    this.#options = options
    this.#client = options.client
    this.#tasks = new TaskGroup((error, task) =>
      options.log.warn('a call to the container runtime failed', { task, error: messageOf(error) }),
    )
  }

  /** Loads the runtime's containers and relists until `close`. @throws RpcError */
  async open(): Promise<void> {
    const { clock, files, log } = this.#options
    files.makeDirectory(this.#terminationFile(''), { mode: 0o700 })
    await this.#relist()
    this.#tasks.run('relist', async (signal) => {
      for (let isDown = false; ;) {
        await sleep(clock, relistMs, signal)
        try {
          await this.#relist()
          isDown = false
        } catch (error) {
          if (!isDown && !signal.aborted)
            log.warn('failed to list containers; retrying', { error: messageOf(error) })
          isDown = true
        }
      }
    })
  }

  async info(): Promise<RuntimeInfo> {
    return this.#options.info
  }

  async create(spec: ContainerSpec): Promise<readonly string[]> {
    const { files, logs, sandboxes, rootDir } = this.#options
    const { id, owner, sharesPidsWith: others } = spec
    if (this.#entries.has(id)) throw new RuntimeError('E_RUNTIME_CREATE', `container ${id} already exists`)
    const terminationFile = this.#terminationFile(id)
    try {
      const sandboxConfig = sandboxes.configOf(owner.sandboxId)
      const config = containerConfigOf(spec, {
        sandbox: sandboxConfig,
        cgroupVersion: this.#options.cgroups.version,
        terminationFile,
        targetId: typeof others === 'object' ? this.#entry(others.containerId).criId : undefined,
        seccompPathOf: (name) => seccompPathOf(files, seccompDirsOf(rootDir), name),
      })
      files.write(terminationFile, '')
      files.chmod(terminationFile, 0o666)
      const { id: criId = '' } = await this.#client.call(cri.create, {
        sandboxId: owner.sandboxId,
        config,
        sandboxConfig,
      })
      this.#add(criId, spec)
      logs.open({ id: criId, owner, logPath: logs.pathOf(owner) })
      files.write(logs.pathOf(owner), '', { append: true, mode: 0o640 })
      return []
    } catch (error) {
      files.remove(terminationFile)
      throw new RuntimeError('E_RUNTIME_CREATE', messageOf(error))
    }
  }

  async start(id: string): Promise<ContainerRecord> {
    const entry = this.#entry(id)
    const failure = await this.#client.call(cri.start, { id: entry.criId }).then(() => undefined, messageOf)
    await this.#refresh(entry)
    if (failure !== undefined) throw new RuntimeError('E_RUNTIME_START', failure)
    return entry.record
  }

  /** The annotation keeps the original resources, so a restarted kubelet repeats the update. */
  async update(id: string, resources: ContainerResources, texts: ResourceTexts): Promise<void> {
    const entry = this.#entry(id)
    await this.#client.call(cri.update, { id: entry.criId, linux: criResourcesOf(resources) })
    entry.record = { ...entry.record, resources: texts }
  }

  async state(id: string): Promise<ContainerRecord | undefined> {
    return this.#entries.get(id)?.record
  }

  async list(podUid?: string): Promise<readonly ContainerRecord[]> {
    const all = Array.from(this.#entries.values(), ({ record }) => record)
    return all.filter((record) => podUid === undefined || record.podUid === podUid)
  }

  /** The CRI cannot send arbitrary signals. Anything but SIGKILL becomes the image's stop signal. */
  async kill(id: string, signal: string): Promise<boolean> {
    const entry = this.#entries.get(id)
    if (entry === undefined || entry.record.state === 'exited') return false
    if (signal === 'SIGKILL') await this.#stop(entry, 0)
    else this.#tasks.run('stop a container', () => this.#stop(entry, stopTimeoutSeconds))
    return true
  }

  async remove(id: string): Promise<void> {
    const { files, logs } = this.#options
    const entry = this.#entries.get(id)
    if (entry === undefined) return
    await this.#client.call(cri.remove, { id: entry.criId })
    this.#entries.delete(id)
    logs.remove({ id: entry.criId, owner: entry.record, logPath: logs.pathOf(entry.record) })
    files.remove(this.#terminationFile(id))
  }

  async setGroup(path: string, resources: GroupResources): Promise<void> {
    this.#options.cgroups.set(`${this.#options.cgroupRoot}/${path}`, resources)
  }

  /** A shared PID namespace is destroyed with the sandbox. */
  async closePidNamespace(): Promise<void> {}

  async releasePod(podUid: string): Promise<void> {
    const { sandboxes, cgroups, cgroupRoot, logs } = this.#options
    await sandboxes.removePod(podUid)
    for (const path of possibleGroupPaths(podUid)) cgroups.remove(`${cgroupRoot}/${path}`)
    logs.removePod(podUid)
  }

  async exec(
    id: string,
    command: readonly string[],
    limits: Parameters<RemoteRuntime['exec']>[2],
  ): Promise<ExecResult> {
    const request = { id: this.#entry(id).criId, command, timeoutSeconds: Math.ceil(limits.timeoutMs / 1000) }
    try {
      const { stdout, stderr, exitCode = 0 } = await this.#client.call(cri.execSync, request, limits)
      const output = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join('')
      return { exitCode, output: output.slice(0, execOutputMax) }
    } catch (error) {
      // containerd has the same gRPC code for a command that could not start and for other failures.
      const code = messageOf(error).includes('failed to start exec') ? 'E_RUNTIME_START' : 'E_RUNTIME_EXEC'
      throw new RuntimeError(code, `command ${JSON.stringify(command)}: ${messageOf(error)}`)
    }
  }

  async streamUrl(request: StreamRequest): Promise<string> {
    if (request.kind === 'port-forward')
      return (
        (await this.#client.call(cri.portForward, { id: request.sandboxId, ports: request.ports })).url ?? ''
      )
    const common = { ...request.streams, id: this.#entry(request.id).criId }
    if (request.kind === 'attach') return (await this.#client.call(cri.attach, common)).url ?? ''
    return (await this.#client.call(cri.exec, { ...common, command: request.command })).url ?? ''
  }

  openLog(id: string, onChange?: () => void): OpenLog {
    return this.#options.logs.read(this.#logPath(id), onChange)
  }

  /** The CRI does not count a container's processes. */
  async usage(id: string): Promise<ContainerStats | undefined> {
    const entry = this.#entries.get(id)
    if (entry?.record.state !== 'running') return undefined
    // For a container that has just exited, runtimes fail with varying error codes.
    const response = await this.#client.call(cri.stats, { id: entry.criId }).catch(() => undefined)
    const { cpu, memory } = response?.stats ?? {}
    return (
      memory && {
        memoryBytes: memory.usageBytes?.value ?? 0,
        workingSetBytes: memory.workingSetBytes?.value ?? 0,
        cpuNanoseconds: cpu?.nanoseconds?.value ?? 0,
        rssBytes: memory.rssBytes?.value,
        pageFaults: memory.pageFaults?.value,
        majorPageFaults: memory.majorPageFaults?.value,
        processes: 0,
      }
    )
  }

  async layerBytes(id: string): Promise<number> {
    const entry = this.#entries.get(id)
    if (entry?.record.state !== 'running') return 0
    const { stats } = await this.#client.call(cri.stats, { id: entry.criId })
    return stats?.writableLayer?.usedBytes?.value ?? 0
  }

  writablePaths(id: string): readonly string[] {
    return this.#entries.has(id) ? [this.#logPath(id), `${this.#logPath(id)}.1`] : []
  }

  subscribe(onChange: (podUid: string | undefined) => void): { close(): void } {
    this.#listeners.add(onChange)
    return {
      close: () => {
        this.#listeners.delete(onChange)
      },
    }
  }

  async close(): Promise<void> {
    const closing = this.#tasks.close()
    this.#client.close()
    await closing
  }

  #entry(id: string): Entry {
    const entry = this.#entries.get(id)
    if (entry === undefined) throw new RuntimeError('E_NO_CONTAINER', `no container ${id} on this node`)
    return entry
  }

  #logPath(id: string): string {
    return this.#options.logs.pathOf(this.#entry(id).record)
  }

  #terminationFile(id: string): string {
    return `${this.#options.rootDir}/terminations/${id}`
  }

  #notify(podUid: string): void {
    for (const listener of [...this.#listeners]) listener(podUid)
  }

  #add(criId: string, { id, owner, fallsBackToLogs }: ContainerAnnotation): Entry {
    const { info, clock } = this.#options
    const record = {
      ...owner,
      id,
      runtimeId: `${info.name}://${criId}`,
      state: 'created',
      createdAtMs: clock.wallMs(),
    } as const
    const entry = { criId, fallsBackToLogs, record }
    this.#entries.set(id, entry)
    return entry
  }

  async #stop(entry: Entry, timeoutSeconds: number): Promise<void> {
    const limits = timeoutSeconds === 0 ? {} : { timeoutMs: timeoutSeconds * 1000 }
    await this.#client.call(cri.stop, { id: entry.criId, timeoutSeconds }, limits).catch(unlessNotFound)
    await this.#refresh(entry)
  }

  async #relist(): Promise<void> {
    const { sandboxes, nodeName, logs } = this.#options
    for (const podUid of await sandboxes.relist()) this.#notify(podUid)
    // Snapshot before listing, so that a container that is removed concurrently is not adopted again.
    const known = new Map(Array.from(this.#entries.values(), (entry) => [entry.criId, entry]))
    const { items = [] } = await this.#client.call(cri.listContainers, {
      filter: { labels: nodeLabels(nodeName) },
    })
    for (const { id = '', annotations } of items) {
      const note = known.has(id) ? undefined : parseAnnotation<ContainerAnnotation>(annotations)
      if (note !== undefined && !this.#entries.has(note.id)) known.set(id, this.#add(id, note))
    }
    const states = new Map(items.map(({ id, state = 'created' }) => [id, state]))
    for (const [id, entry] of known) {
      const { record } = entry
      if (record.state === 'exited') continue
      if (states.get(id) === 'unknown') await this.#stop(entry, 0)
      else if (states.get(id) !== record.state) await this.#refresh(entry)
      else if (logs.rotate(logs.pathOf(record))) await this.#client.call(cri.reopenLog, { id })
    }
  }

  /** Responses can arrive out of order, so the state only moves forward. */
  async #refresh(entry: Entry): Promise<void> {
    const response = await this.#client.call(cri.containerStatus, { id: entry.criId }).catch(unlessNotFound)
    const record = this.#recordOf(entry, response?.status)
    if (stateOrder.indexOf(record.state) <= stateOrder.indexOf(entry.record.state)) return
    entry.record = record
    this.#notify(record.podUid)
  }

  /** An undefined `status` means that the container was removed externally. */
  #recordOf({ record, fallsBackToLogs }: Entry, status: CriStatus | undefined): ContainerRecord {
    const { clock, files, logs } = this.#options
    if (status === undefined)
      return { ...record, state: 'exited', exitCode: 137, isExitUnknown: true, finishedAtMs: clock.wallMs() }
    const { state, createdAtNs = 0, startedAtNs, finishedAtNs = 0, exitCode = 0, reason } = status
    if (state !== 'running' && state !== 'exited') return record
    const started = {
      ...record,
      state,
      createdAtMs: createdAtNs / 1e6,
      startedAtMs: startedAtNs && startedAtNs / 1e6,
    }
    if (state === 'running') return started
    const logPath = fallsBackToLogs && exitCode !== 0 ? logs.pathOf(record) : undefined
    return {
      ...started,
      exitCode,
      finishedAtMs: finishedAtNs / 1e6,
      wasOomKilled: reason === 'OOMKilled',
      hasNotStarted: reason === 'StartError',
      terminationMessage:
        readTerminationMessage(files, { path: this.#terminationFile(record.id), logPath }) || status.message,
    }
  }
}
