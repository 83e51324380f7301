/**
 * An in-memory `OciRuntime`. It honours the interface's contract (unique ids, exit notifications, persistent
 * exit codes) and outlives kubelets, so adoption, backoff and cleanup run unchanged on top of it.
 */
import { deepEqual } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Clock, formatMicroTime, sleep, type Timer } from '../../../lib/platform/clock.ts'
import type { KubeletPod } from '../../pods/pod.ts'
import type { OpenLog } from '../log-files.ts'
import {
  type ContainerRecord,
  type ContainerResources,
  type ContainerSpec,
  type ExecResult,
  type ExecSession,
  type OciRuntime,
  type ResourceTexts,
  RuntimeError,
  type RuntimeInfo,
} from '../oci-runtime.ts'
import { fakeProgram } from './fake-program.ts'
import {
  type ContainerScript,
  containerScript,
  type DefaultAnnotations,
  type ScriptedExec,
  type ScriptedSpec,
} from './pod-script.ts'

interface FakeContainer {
  readonly spec: ScriptedSpec
  program: ContainerScript
  record: ContainerRecord
  /** Text takes far less memory than a buffer for each container. */
  log: string
  timer: Timer | undefined
  readyTimer?: Timer
  isTerminating?: boolean
}

export interface FakeRuntimeOptions {
  readonly clock: Clock
  /** How long `create` takes. */
  readonly createMs: number
  /** How long a container takes to exit after SIGTERM. */
  readonly terminateMs: number
  readonly defaultAnnotations?: DefaultAnnotations | undefined
}

/** Node fires longer timers immediately. */
const timerMsMax = 2 ** 31 - 1
const exitCodes: Readonly<Record<string, number>> = { SIGKILL: 137, SIGINT: 130, SIGQUIT: 131 }

export class FakeRuntime implements OciRuntime {
  readonly #options: FakeRuntimeOptions
  readonly #containers = new Map<string, FakeContainer>()
  readonly #listeners = new Set<(podUid: string | undefined) => void>()
  readonly #pods = new Map<string, KubeletPod>()

  constructor(options: FakeRuntimeOptions) {
    this.#options = options
  }

  async info(): Promise<RuntimeInfo> {
    return { name: 'fake', version: 'simulated://1.0.0', handlers: [''], isReal: false }
  }

  /** Changed annotations also apply to containers that are already running. */
  observePod(given: KubeletPod): void {
    const defaults = this.#options.defaultAnnotations?.(given)
    const pod = defaults
      ? {
          ...given,
          metadata: { ...given.metadata, annotations: { ...defaults, ...given.metadata.annotations } },
        }
      : given
    const { uid, annotations } = pod.metadata
    const previous = this.#pods.get(uid)
    this.#pods.set(uid, pod)
    if (previous === undefined || deepEqual(previous.metadata.annotations, annotations)) return
    for (const container of this.#containers.values()) {
      const { record, program, isTerminating } = container
      if (record.podUid !== uid || record.state === 'exited' || isTerminating) continue
      try {
        container.program = containerScript(pod, container.spec)
        if (record.state === 'running') this.#runScript(container, program.lines)
      } catch (error) {
        this.#log(container, `simulated: ${messageOf(error)}`)
      }
      this.#notify(container)
    }
  }

  async create(spec: ContainerSpec): Promise<readonly string[]> {
    if (this.#containers.has(spec.id))
      throw new RuntimeError('E_RUNTIME_CREATE', `container ${spec.id} already exists`)
    const program = containerScript(this.#pods.get(spec.owner.podUid), spec)
    const record: ContainerRecord = {
      ...spec.owner,
      id: spec.id,
      state: 'created',
      createdAtMs: this.#options.clock.wallMs(),
      ...(program.probeDelayMsMax === undefined ? {} : { probeDelayMsMax: program.probeDelayMsMax }),
    }
    const kept = { arguments: spec.arguments, owner: spec.owner }
    this.#containers.set(spec.id, { spec: kept, program, record, log: '', timer: undefined })
    await sleep(this.#options.clock, this.#options.createMs)
    return []
  }

  async start(id: string): Promise<ContainerRecord> {
    const container = this.#container(id)
    if (container.record.state !== 'created')
      throw new RuntimeError('E_RUNTIME_START', `container ${id} is ${container.record.state}`)
    container.record = { ...container.record, state: 'running', startedAtMs: this.#options.clock.wallMs() }
    this.#log(container, `simulated: no process runs for ${container.spec.arguments.join(' ')}`)
    this.#runScript(container, [])
    return container.record
  }

  async update(id: string, _: ContainerResources, resources: ResourceTexts): Promise<void> {
    const container = this.#container(id)
    container.record = { ...container.record, resources }
  }

  async state(id: string): Promise<ContainerRecord | undefined> {
    return this.#containers.get(id)?.record
  }

  async list(podUid?: string): Promise<readonly ContainerRecord[]> {
    const records: ContainerRecord[] = []
    for (const { record } of this.#containers.values())
      if (podUid === undefined || record.podUid === podUid) records.push(record)
    return records
  }

  async kill(id: string, signal: string): Promise<boolean> {
    const container = this.#containers.get(id)
    if (container === undefined || container.record.state === 'exited') return false
    container.isTerminating = true
    if (signal === 'SIGKILL') this.#end(container, 137)
    else if (container.program.endsAfterMs === undefined)
      this.#endAfter(container, this.#options.terminateMs, exitCodes[signal] ?? 0)
    else this.#endAfter(container, this.#options.terminateMs, exitCodes[signal] ?? 143)
    return true
  }

  async remove(id: string): Promise<void> {
    this.#containers.get(id)?.timer?.cancel()
    this.#containers.get(id)?.readyTimer?.cancel()
    this.#containers.delete(id)
  }

  async setGroup(): Promise<void> {}

  async closePidNamespace(): Promise<void> {}

  async releasePod(podUid: string): Promise<void> {
    this.#pods.delete(podUid)
  }

  async exec(id: string, command: readonly string[]): Promise<ExecResult> {
    if (this.#container(id).record.state !== 'running')
      throw new RuntimeError('E_RUNTIME_EXEC', `container ${id} is not running`)
    const scripted = this.#scriptedExec(id, command)
    if (scripted) return { exitCode: scripted.exitCode, output: scripted.stdout + scripted.stderr }
    const { lines, exitCode, endsAfterMs } = fakeProgram(command)
    return { exitCode: endsAfterMs === undefined ? 0 : exitCode, output: lines.join('\n') }
  }

  async openExec(id: string, options: { readonly command: readonly string[] }): Promise<ExecSession> {
    const { exitCode, output } = await this.exec(id, options.command)
    const text = `${output === '' ? `simulated: ${options.command.join(' ')}` : output}\n`
    const texts = this.#scriptedExec(id, options.command) ?? { stdout: text, stderr: '' }
    const chunks = (['stdout', 'stderr'] as const)
      .map((stream) => ({ stream, bytes: new TextEncoder().encode(texts[stream]) }))
      .filter(({ bytes }) => bytes.length > 0)
    return {
      read: async () => chunks.shift(),
      write: async () => {},
      endInput: () => {},
      resize: () => {},
      exitCode: async () => exitCode,
      close: () => {},
    }
  }

  async writeInput(): Promise<void> {}

  async closeInput(): Promise<void> {}

  async resize(): Promise<void> {}

  /** The log grows only when subscribers are notified. */
  openLog(id: string): OpenLog {
    const container = this.#container(id)
    return {
      read: (position, lengthMax) =>
        new TextEncoder().encode(container.log).slice(position, position + lengthMax),
      hasNext: () => false,
      next: () => {},
      close: () => {},
    }
  }

  writablePaths(): readonly string[] {
    return []
  }

  async usage(): Promise<undefined> {
    return undefined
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
    this.#listeners.clear()
  }

  /** Simulates a power failure: all containers exit, and their records remain. */
  crashAll(): void {
    for (const container of this.#containers.values()) {
      if (container.record.state !== 'exited') this.#end(container, 137, true)
    }
  }

  #container(id: string): FakeContainer {
    const container = this.#containers.get(id)
    if (container === undefined) throw new RuntimeError('E_NO_CONTAINER', `no container ${id} on this node`)
    return container
  }

  #scriptedExec(id: string, command: readonly string[]): ScriptedExec | undefined {
    return this.#container(id).program.execResults.find(({ match }) => command.join(' ').includes(match))
  }

  #runScript(container: FakeContainer, loggedLines: readonly string[]): void {
    const { clock } = this.#options
    const { lines, endsAfterMs, exitCode, readyAfterMs } = container.program
    const ageMs = Math.max(0, clock.wallMs() - (container.record.startedAtMs ?? 0))
    if (!deepEqual(lines, loggedLines)) for (const line of lines) this.#log(container, line)
    container.timer?.cancel()
    container.readyTimer?.cancel()
    if (endsAfterMs !== undefined) this.#endAfter(container, Math.max(0, endsAfterMs - ageMs), exitCode)
    container.record = { ...container.record, isUnready: readyAfterMs === undefined || readyAfterMs > ageMs }
    if (readyAfterMs === undefined || readyAfterMs <= ageMs) return
    container.readyTimer = clock.setTimer(Math.min(readyAfterMs - ageMs, timerMsMax), () => {
      container.record = { ...container.record, isUnready: false }
      this.#notify(container)
    })
  }

  #endAfter(container: FakeContainer, delayMs: number, exitCode: number): void {
    container.timer?.cancel()
    container.timer = this.#options.clock.setTimer(Math.min(delayMs, timerMsMax), () =>
      this.#end(container, exitCode),
    )
  }

  #end(container: FakeContainer, exitCode: number, isExitUnknown = false): void {
    container.timer?.cancel()
    container.readyTimer?.cancel()
    const nowMs = this.#options.clock.wallMs()
    container.record = {
      ...container.record,
      state: 'exited',
      startedAtMs: container.record.startedAtMs ?? nowMs,
      finishedAtMs: nowMs,
      exitCode,
      isExitUnknown,
      wasOomKilled: false,
    }
    this.#notify(container)
  }

  #notify(container: FakeContainer): void {
    for (const listener of [...this.#listeners]) listener(container.record.podUid)
  }

  #log(container: FakeContainer, line: string): void {
    const stamp = formatMicroTime(this.#options.clock.wallMs()).replace('Z', '000Z')
    container.log += `${stamp} stdout F ${line}\n`
  }
}
