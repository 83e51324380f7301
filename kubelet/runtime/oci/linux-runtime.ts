/**
 * The built-in container runtime. It prepares bundles (`bundle.ts`), runs them with runc or crun under a shim
 * that outlives the kubelet (`shim.ts`), and leaves state and exits to `container-tracker.ts`.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { possibleGroupPaths } from '../../pods/control-groups.ts'
import { isFrozen } from '../../state/stored-pods.ts'
import type { OpenLog } from '../log-files.ts'
import {
  type ContainerRecord,
  type ContainerResources,
  type ContainerSpec,
  type ContainerStats,
  type ExecResult,
  type ExecSession,
  type GroupResources,
  type OciRuntime,
  type ResourceTexts,
  RuntimeError,
  type RuntimeInfo,
} from '../oci-runtime.ts'
import { makeBundle } from './bundle.ts'
import { type NodePrivileges, nodePrivileges } from './capabilities.ts'
import { withDeviceNames } from './cgroup-stats.ts'
import { groupLimits } from './config-json.ts'
import { type StoredProcess, type StoredRecord, toContainerRecord } from './container-directory.ts'
import { ContainerLogs } from './container-logs.ts'
import { ContainerTracker, type ContainerTrackerOptions } from './container-tracker.ts'
import { openExecSession, runExec } from './exec-session.ts'
import { writeFifo } from './fifo.ts'
import { readNetworkStats } from './network-stats.ts'
import { createPidNamespaces, type PidNamespaces } from './pid-namespace.ts'
import { runtimeProgramOf, runc } from './runc.ts'
import { type RuntimeFile, writeProcessFile, writeRuntimeFile } from './runtime-files.ts'
import shimProgram from './shim.pl' with { type: 'text' }
import { systemCallsOf } from './shim.ts'
import { signalShim, startShim } from './shim-process.ts'
import { canMapUsers } from './user-namespace.ts'

/** Opens a terminal with O_NOCTTY and O_NONBLOCK, and calls TIOCSWINSZ. */
const setWindowSize = 'sysopen(T, shift, 0x900) and ioctl(T, 0x5414, $size = pack("S4", @ARGV))'

export interface LinuxRuntimeOptions extends ContainerTrackerOptions {
  /** The host's log directory: `/var/log`. */
  readonly logDir: string
  /** The parent cgroup of the node's pods: `/skedia/demo/n1`. */
  readonly cgroupRoot: string
  readonly architecture: string
}

/** Recovers the containers in `rootDir`. */
export async function openLinuxRuntime(options: LinuxRuntimeOptions): Promise<OciRuntime> {
  const runtime = new LinuxRuntime(options)
  await runtime.open()
  return runtime
}

class LinuxRuntime implements OciRuntime {
  readonly #options: LinuxRuntimeOptions
  readonly #logs: ContainerLogs
  readonly #privileges: NodePrivileges
  readonly #pidNamespaces: PidNamespaces
  readonly #containers: ContainerTracker
  readonly #canMapUsers: boolean
  readonly #systemCalls: readonly number[]
  #execCount = 0
  /** The runtime's last reported version and features. A node status check queries only the version again. */
  #known = { version: '', features: '' }

  constructor(options: LinuxRuntimeOptions) {
    this.#options = options
    this.#systemCalls = systemCallsOf(options.architecture)
    this.#logs = new ContainerLogs(options)
    this.#containers = new ContainerTracker(options, this.#logs)
    this.#privileges = nodePrivileges(options.files)
    this.#canMapUsers = canMapUsers(options.files)
    this.#pidNamespaces = createPidNamespaces(options)
  }

  async open(): Promise<void> {
    await this.#containers.open()
  }

  async info(): Promise<RuntimeInfo> {
    const { processes, runtimes, files } = this.#options
    const ask = async (question: string): Promise<string> =>
      (await processes.run({ command: runtimes[''].program, args: [question], timeoutMs: 10_000 })).stdout
    const stdout = await ask('--version')
    const known = this.#known.version === stdout ? this.#known.features : ''
    // Older runtimes have no `features` command.
    const features = known || (await ask('features').catch(() => ''))
    this.#known = { version: stdout, features }
    const [major = 0, minor = 0] = files.readText('/proc/sys/kernel/osrelease').split('.').map(Number)
    const hasMountSetattr = major > 5 || (major === 5 && minor >= 12)
    const [, name = 'runc', version = 'unknown'] = /^(\S+) version (\S+)/.exec(stdout) ?? []
    const handlers = Object.keys(this.#options.runtimes)
    return {
      name,
      version: `${name}://${version}`,
      handlers,
      isReal: true,
      features: [
        'supplementalGroupsPolicy',
        ...(this.#canMapUsers ? (['userNamespaces'] as const) : []),
        ...(hasMountSetattr && features.includes('"rro"') ? (['recursiveReadOnlyMounts'] as const) : []),
      ],
    }
  }

  async create(spec: ContainerSpec): Promise<readonly string[]> {
    if (this.#containers.find(spec.id) !== undefined)
      throw new RuntimeError('E_RUNTIME_CREATE', `container ${spec.id} already exists`)
    const directory = this.#containers.directory(spec.id)
    const { owner } = spec
    const record = {
      version: 1,
      id: spec.id,
      owner,
      createdAtMs: this.#options.clock.wallMs(),
      cgroupsPath: `${this.#options.cgroupRoot}/${spec.cgroupParent}/${spec.id}`,
      logPath: this.#logs.pathOf(owner),
      hasTty: spec.hasTty,
      shimRotatesLog: true,
      handler: spec.namespaces.runtimeHandler,
      runtime: runtimeProgramOf(this.#options.runtimes, spec.namespaces.runtimeHandler),
      stopSignal: spec.stopSignal,
      fallsBackToLogs: spec.fallsBackToLogs,
    } as const
    try {
      this.#containers.setRecord(record)
      const joined = { ...spec, namespaces: { ...spec.namespaces, pidPath: await this.#pidPathOf(spec) } }
      const { warnings, ...bundle } = await makeBundle(
        { ...this.#options, privileges: this.#privileges },
        joined,
        {
          directory,
          cgroupsPath: record.cgroupsPath,
        },
      )
      this.#containers.setRecord({ ...record, ...bundle })
      return warnings
    } catch (error) {
      await this.#containers.discard(spec.id)
      if (error instanceof RuntimeError) throw error
      throw new RuntimeError('E_RUNTIME_CREATE', `failed to create the container: ${messageOf(error)}`)
    }
  }

  async start(id: string): Promise<ContainerRecord> {
    const { record } = this.#containers.get(id)
    const startedAtMs = this.#options.clock.wallMs()
    try {
      this.#containers.setProcess(id, await this.#startShim(record))
      const result = await runc(this.#options, record.handler, ['start', id])
      if (result.code !== 0) throw new Error(result.stderr.trim())
    } catch (error) {
      const message = `failed to start container "${record.owner.containerName}": ${messageOf(error)}`
      await this.#containers.setStartError(id, message)
      throw new RuntimeError('E_RUNTIME_START', message)
    }
    this.#containers.setStarted(id, startedAtMs)
    return toContainerRecord(this.#containers.get(id))
  }

  async update(id: string, resources: ContainerResources, texts: ResourceTexts): Promise<void> {
    const { record } = this.#containers.get(id)
    const limits = groupLimits(resources, this.#options.cgroups.missing)
    const path = writeRuntimeFile(this.#options.files, this.#fileOf(id, 'resources'), limits)
    const result = await runc(this.#options, record.handler, ['update', '--resources', path, id])
    if (result.code !== 0) throw new RuntimeError('E_RUNTIME_UPDATE', result.stderr.trim())
    this.#containers.setRecord({
      ...this.#containers.get(id).record,
      owner: { ...record.owner, resources: texts },
    })
  }

  async state(id: string): Promise<ContainerRecord | undefined> {
    await this.#containers.refresh(id)
    const stored = this.#containers.find(id)
    return stored && toContainerRecord(stored)
  }

  async list(podUid?: string): Promise<readonly ContainerRecord[]> {
    for (const { record } of this.#containers.list(podUid)) await this.#containers.refresh(record.id)
    return this.#containers.list(podUid).map(toContainerRecord)
  }

  async kill(id: string, signal: string): Promise<boolean> {
    const stored = this.#containers.find(id)
    if (stored?.process === undefined || stored.end !== undefined) return false
    const result = await runc(this.#options, stored.record.handler, ['kill', id, signal])
    if (result.code === 0) return true
    await this.#containers.refresh(id)
    return false
  }

  async remove(id: string): Promise<void> {
    await this.kill(id, 'SIGKILL')
    await this.#containers.refresh(id)
    const stored = this.#containers.find(id)
    if (stored === undefined) return
    this.#logs.remove(stored.record)
    await this.#containers.discard(id)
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

  listPods(): readonly string[] {
    return this.#logs.listPods()
  }

  async exec(
    id: string,
    command: readonly string[],
    { timeoutMs, signal }: Parameters<OciRuntime['exec']>[2],
  ): Promise<ExecResult> {
    const target = this.#prepareExec(id, { command, hasTty: false })
    return await runExec(this.#options.clock, { ...target, command }, { timeoutMs, signal })
  }

  #prepareExec(id: string, process: Parameters<typeof writeProcessFile>[2]) {
    const { program, root } = runtimeProgramOf(
      this.#options.runtimes,
      this.#containers.get(id).record.handler,
    )
    this.#execCount += 1
    const { files, processes, architecture } = this.#options
    const file = this.#fileOf(id, `exec-${processes.pid}-${this.#execCount}`)
    // Refuse an exec in a paused container, with the message that runc gives for a frozen cgroup.
    if (file.container.process && isFrozen(this.#options, file.bundle, file.container.process.pid))
      throw new RuntimeError('E_RUNTIME_EXEC', 'cannot exec in a paused container')
    const processFile = writeProcessFile(files, file, process)
    return {
      runtime: program,
      runtimeRoot: root,
      id,
      pidFile: `${processFile}.pid`,
      processFile,
      architecture,
    }
  }

  #fileOf(id: string, name: string): RuntimeFile {
    return { container: this.#containers.get(id), bundle: this.#containers.directory(id), name }
  }

  async openExec(
    id: string,
    options: { readonly command: readonly string[]; readonly hasTty: boolean; readonly hasStdin: boolean },
  ): Promise<ExecSession> {
    const stored = this.#containers.get(id)
    if (stored.end !== undefined || stored.startedAtMs === undefined) {
      throw new RuntimeError(
        'E_NO_CONTAINER',
        `container ${stored.record.owner.containerName} is not running`,
      )
    }
    return openExecSession({ ...this.#prepareExec(id, options), ...options })
  }

  async writeInput(id: string, bytes: Uint8Array): Promise<void> {
    const fifo = `${this.#containers.directory(id)}/stdin`
    if (!this.#options.files.exists(fifo))
      throw new RuntimeError('E_NO_CONTAINER', `container ${id} has no open standard input (stdin: true)`)
    await writeFifo(this.#options.clock, fifo, bytes)
  }

  async closeInput(id: string): Promise<void> {
    const { process, end } = this.#containers.get(id)
    if (process !== undefined && end === undefined) signalShim(this.#options.processes, process, 'SIGUSR1')
  }

  async resize(id: string, size: { readonly width: number; readonly height: number }): Promise<void> {
    const { process } = this.#containers.get(id)
    if (process === undefined) return
    // The container's side of the pty is the stdin of its init process.
    const args = ['-e', setWindowSize, `/proc/${process.pid}/fd/0`, String(size.height), String(size.width)]
    await this.#options.processes.run({ command: 'perl', args, timeoutMs: 10_000, allowFailure: true })
  }

  openLog(id: string, onChange?: () => void): OpenLog {
    return this.#logs.read(this.#containers.get(id).record.logPath, onChange)
  }

  async usage(id: string): Promise<ContainerStats | undefined> {
    const stored = this.#containers.find(id)
    if (stored?.process === undefined) return undefined
    const usage = this.#options.cgroups.usage(stored.record.cgroupsPath)
    const blockDevices = withDeviceNames(this.#options.files, usage?.blockDevices ?? [])
    return (
      usage && {
        ...usage,
        blockDevices,
        interfaces: readNetworkStats(this.#options.files, stored.process.pid),
      }
    )
  }

  writablePaths(id: string): readonly string[] {
    const stored = this.#containers.find(id)
    if (stored === undefined) return []
    const directory = this.#containers.directory(id)
    return [`${directory}/upper`, `${directory}/volumes`, stored.record.logPath, `${stored.record.logPath}.1`]
  }

  subscribe(onChange: (podUid: string | undefined) => void): { close(): void } {
    return this.#containers.subscribe(onChange)
  }

  async close(): Promise<void> {
    await this.#containers.close()
  }

  /**
   * Writes `shim.pl` if it is missing or outdated, and returns its path. This is not done at startup, because
   * the kubelet must be able to start on a full disk.
   */
  #installShim(): string {
    const { files, rootDir } = this.#options
    const path = `${rootDir}/shim.pl`
    if (!files.exists(path) || files.readText(path) !== shimProgram) files.write(path, shimProgram)
    return path
  }

  /** The PID namespace to join. A pod's shared namespace is created on first use. */
  async #pidPathOf({
    sharesPidsWith: others,
    owner,
    cgroupParent,
    namespaces,
  }: ContainerSpec): Promise<string | undefined> {
    if (others !== 'pod')
      return others && `/proc/${this.#containers.get(others.containerId).process?.pid}/ns/pid`
    const path = `${this.#options.cgroupRoot}/${cgroupParent}/pause`
    return await this.#pidNamespaces.open(owner.podUid, namespaces, (pid) =>
      this.#options.cgroups.join(path, pid),
    )
  }

  #startShim(record: StoredRecord): Promise<StoredProcess> {
    const { program, root } = runtimeProgramOf(this.#options.runtimes, record.handler)
    const bundle = this.#containers.directory(record.id)
    const stdin = `${bundle}/stdin`
    this.#logs.open(record)
    return startShim(this.#options.processes, {
      program: this.#installShim(),
      systemCalls: this.#systemCalls,
      runtime: program,
      runtimeRoot: root,
      bundle,
      id: record.id,
      log: record.logPath,
      exitFile: this.#containers.exitFile(record.id),
      stdin: this.#options.files.exists(stdin) ? stdin : undefined,
      hasTty: record.hasTty === true,
    })
  }
}
