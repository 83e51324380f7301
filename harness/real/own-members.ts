/**
 * Store members that a check starts in a temporary directory: Skedia's, or etcd's as a control. Faults are
 * real where the machine supports them (nftables, libfaketime, loop disks), and are injected through the
 * fault port otherwise.
 */

import type { ProcessAction } from '../../lib/faults/actions.ts'
import { type MemberFaults, memberFaults } from '../../lib/faults/active/member-faults.ts'
import { v8Flags } from '../../cluster/definition/memory-settings.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { lastFailure } from '../../cluster/supervisor/log-files.ts'
import { type Impairment, impairThrough } from '../../lib/faults/impairments/impairment.ts'
import { defined } from '../../lib/platform/assert.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { LoopDisk } from '../../lib/platform/host/loop-disk.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import { createFileRecorder } from '../../lib/platform/node/recorder.ts'
import type { ElectionRecorder } from '../../lib/platform/recorder.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { createEtcdClient, createStoreClient, type StoreClient } from '../../store/client/index.ts'
import { RealStoreCluster } from './store-cluster.ts'
import { FakeTime, findFakeTime } from './fake-time.ts'
import { findFreeSubnet, MemberNamespaces } from './namespaces.ts'
import { diskFamilies, type FaultFamily } from './families.ts'
import { logLimits, type CheckSubject } from './subject.ts'
import type { Undo } from '../../lib/faults/target.ts'

interface OwnMembersOptions {
  readonly shell: Pick<Shell, 'env' | 'nodePath' | 'entry'>
  readonly program: 'skedia' | 'etcd'
  readonly count: number
  /** Each member uses `portsPerMember` ports, starting here. */
  readonly basePort: number
  readonly hasNamespaces: boolean
  readonly families: readonly FaultFamily[]
}

interface Member {
  readonly disk: LoopDisk | undefined
  /** The number of `full-disk` faults that are active. */
  fillCount: number
  readonly time: FakeTime | undefined
}

/** A member has one port each for clients, peers and the health endpoint. */
export const portsPerMember = 3
const restartDelayMs = 300
/** A member's disk must hold etcd's two preallocated 64 MB segments. */
const diskBytes = 320 * 1024 * 1024
const flagsOf = {
  skedia: [
    `--snapshot-count=${logLimits.snapshotEntries}`,
    `--snapshot-catchup-entries=${logLimits.catchUpEntries}`,
  ],
  // With etcd's default timeouts, most faults would end before an election.
  etcd: ['--snapshot-count=500', '--heartbeat-interval=50', '--election-timeout=400'],
}
const statuses: Partial<Record<ProcessAction, string>> = {
  start: 'started',
  kill: 'killed',
  pause: 'paused',
  resume: 'resumed',
}

/**
 * Resolves when the processes have started. Cleans up on failure.
 * @throws ProcessError, FilesError
 */
export async function startOwnMembers(platform: Platform, options: OwnMembersOptions): Promise<CheckSubject> {
  const subnet = options.hasNamespaces ? await findFreeSubnet(platform.processes) : undefined
  const members = new OwnMembers(platform, options, subnet)
  try {
    await members.start()
    return members
  } catch (error) {
    await members.close()
    throw error
  }
}

class OwnMembers implements CheckSubject {
  readonly title: string
  readonly members: readonly string[]
  readonly isShared = false
  readonly isCompacted: boolean
  readonly hasExactTerms: boolean
  readonly electionsDir: string | undefined
  readonly #recorder: ElectionRecorder | undefined
  readonly #platform: Platform
  readonly #options: OwnMembersOptions
  readonly #dir: string
  readonly #store: RealStoreCluster
  readonly #namespaces: MemberNamespaces | undefined
  readonly #started = new Map<string, Member>()
  readonly #crashes: string[] = []
  /** For each member, the number of disk-full log lines at its last exit. */
  readonly #diskFullCounts = new Map<string, number>()
  readonly #faults: MemberFaults

  constructor(platform: Platform, options: OwnMembersOptions, subnet: string | undefined) {
    const { program, count, basePort, hasNamespaces, shell } = options
    const secret = (bytes: number): string => toHex(platform.crypto.randomBytes(bytes))
    this.members = Array.from({ length: count }, (_, index) => `m${index + 1}`)
    this.title = `new ${program} members ${this.members.join(' ')} ${hasNamespaces ? 'in network namespaces' : 'on loopback'}`
    // The check does not compact etcd, because etcd is the control and must show no known bug. Version 3.4.23
    // drops a delete from a watch that starts at the compact revision.
    this.isCompacted = program === 'skedia'
    this.hasExactTerms = program === 'skedia'
    this.#platform = platform
    this.#options = options
    this.#dir = `${shell.env['TMPDIR'] ?? '/tmp'}/skedia-check-${secret(6)}`
    // Record no elections if libfaketime is used, because it would shift the times in a member's record.
    const isRecorded =
      program === 'skedia' && !(options.families.includes('clock') && findFakeTime(platform.files))
    this.electionsDir = isRecorded ? `${this.#dir}/elections` : undefined
    this.#recorder = isRecorded ? createFileRecorder(`${this.electionsDir}/check.jsonl`) : undefined
    this.#namespaces =
      subnet === undefined ? undefined : new MemberNamespaces(platform.processes, this.members, subnet)
    this.#store = new RealStoreCluster({
      program,
      dir: this.#dir,
      basePort,
      letter: 'm',
      hostOf: this.#namespaces?.hostOf.bind(this.#namespaces),
      health: program === 'skedia' ? { firstPort: basePort + 2 * count, token: secret(16) } : undefined,
      isDetached: true,
      flags: flagsOf[program],
    })
    this.#faults = memberFaults({
      clock: platform.clock,
      peers: Object.fromEntries(
        this.members.map((name, at) => [name, formatAddress(this.#store.peerAddress(at))]),
      ),
      send: (name, request) => this.#askFaultPort(name, 'impair', request),
    })
  }

  async start(): Promise<void> {
    const { files } = this.#platform
    const { families } = this.#options
    files.makeDirectory(this.#dir, { mode: 0o700 })
    await this.#namespaces?.create()
    const library = families.includes('clock') ? findFakeTime(files) : undefined
    for (const name of this.members) {
      const home = `${this.#dir}/${name}`
      files.makeDirectory(home)
      const time =
        library === undefined ? undefined : new FakeTime(files, { library, offsetFile: `${home}.time` })
      time?.shift(0)
      const disk = families.some((family) => diskFamilies.includes(family))
        ? new LoopDisk(this.#platform, { image: `${home}.img`, mountPoint: home })
        : undefined
      this.#started.set(name, { disk, fillCount: 0, time })
      await disk?.create(diskBytes)
    }
    for (const name of this.members) this.#spawn(name)
  }

  connect(member: string | undefined): StoreClient {
    const endpoints = (member === undefined ? this.members : [member]).map((name) =>
      this.#store.clientAddress(this.members.indexOf(name)),
    )
    const isNative = member === undefined && this.#options.program === 'skedia'
    return (isNative ? createStoreClient : createEtcdClient)(this.#platform, { endpoints, tls: undefined })
  }

  async act(action: ProcessAction, member: string): Promise<void> {
    const status = statuses[action]
    if (status)
      this.#recorder?.record({ type: 'status', atMs: this.#recorder.nowMs(), process: member, status })
    if (action === 'start') this.#spawn(member)
    else await this.#store.act(action, member)
  }

  async impair(impairment: Impairment): Promise<Undo | undefined> {
    if (impairment.kind === 'cut' && impairment.links.length > 0 && this.#namespaces)
      return this.#namespaces.cut(impairment.links)
    if (impairment.kind === 'clock-jump' && this.#member(impairment.member).time)
      return this.#shiftTime(impairment.member, impairment.offsetMs)
    return impairThrough(this.#faults, impairment)
  }

  async crashes(): Promise<readonly string[]> {
    return this.#crashes
  }

  logFileOf(member: string): string {
    return `${this.#dir}/${member}.log`
  }

  async close(): Promise<void> {
    await this.#faults.close()
    const members = [...this.#started.values()]
    this.#started.clear()
    await Promise.all(this.members.map((name) => this.#store.act('kill', name)))
    await Promise.all([this.#namespaces?.remove(), ...members.map(async ({ disk }) => disk?.remove())])
    this.#platform.files.removeTree(this.#dir)
  }

  async fillDisk(name: string): Promise<Undo> {
    const before = this.#countDiskFullLines(name)
    const member = this.#member(name)
    const disk = defined(member.disk, `the disk of ${name}`)
    member.fillCount += 1
    await disk.setFull(true)
    return async () => {
      member.fillCount -= 1
      await disk.setFull(member.fillCount > 0)
      return this.#countDiskFullLines(name) > before ? 'it logged that no space was left' : undefined
    }
  }

  async cutDiskPower(name: string): Promise<void> {
    const disk = defined(this.#member(name).disk, `the disk of ${name}`)
    await disk.cutPower()
    await disk.mount()
  }

  #countDiskFullLines(name: string): number {
    return this.#platform.files.readText(this.logFileOf(name)).match(/ENOSPC|no space left/gi)?.length ?? 0
  }

  #shiftTime(name: string, offsetMs: number): Undo {
    const time = defined(this.#member(name).time, 'fake time')
    const { clock } = this.#platform
    time.shift(offsetMs)
    return async () => {
      const requestedMs = clock.wallMs()
      const shownMs = Number(await this.#askFaultPort(name, 'time'))
      time.shift(-offsetMs)
      const isOff = shownMs < requestedMs || shownMs > clock.wallMs()
      return isOff
        ? `libfaketime shifted its clock by ${Math.round((shownMs - requestedMs) / 1000)} s`
        : undefined
    }
  }

  /** A member that exits by itself is restarted. */
  #spawn(name: string): void {
    const { shell } = this.#options
    const { disk, time } = this.#member(name)
    const index = this.members.indexOf(name)
    // Pass on only these variables, because others such as ETCD_NAME would configure the member.
    const variables = ['PATH', 'SKEDIA_DIST', 'SKEDIA_RAFT_TRACE'].map(
      (key) => `${key}=${shell.env[key] ?? ''}`,
    )
    const child = this.#store.spawn(index, {
      members: [...this.members.keys()],
      command: [shell.nodePath, ...v8Flags('alone'), shell.entry],
      flags: disk ? [`--data-dir=${disk.path}/${name}`] : [],
      prefix: [
        'env',
        '-i',
        'SKEDIA_SUPERVISED=1',
        ...variables,
        ...(this.electionsDir ? [`SKEDIA_ELECTIONS_FILE=${this.electionsDir}/${name}.jsonl`] : []),
        ...(this.#namespaces?.commandPrefix(name) ?? []),
        ...(time?.commandPrefix ?? []),
      ],
    })
    const isWanted = (): boolean => this.#store.child(index) === child
    child.once('exit', (code, signal) => {
      time?.cleanUpAfter(child.pid ?? 0)
      // A member that has an exit code ended by itself, even if a kill was on its way.
      if (isWanted() || code !== null) this.#noteExit(name, signal ?? `exit ${code}`)
      if (isWanted()) this.#platform.clock.setTimer(restartDelayMs, () => isWanted() && this.#spawn(name))
    })
  }

  /** Exiting is a valid response to a full disk, unless an assertion has failed. */
  #noteExit(name: string, status: string): void {
    const diskFullLines = this.#countDiskFullLines(name)
    const wasDiskFull = diskFullLines > (this.#diskFullCounts.get(name) ?? 0)
    this.#diskFullCounts.set(name, diskFullLines)
    const { files } = this.#platform
    if (wasDiskFull && !files.readText(this.logFileOf(name)).includes('assertion failed')) return
    const error = lastFailure(files, this.logFileOf(name)).lastError
    this.#crashes.push(
      `${name} exited unexpectedly (${status})${error ? `; its last error was: ${error}` : ''}`,
    )
  }

  /** Undefined if the member is down or paused. */
  #askFaultPort(name: string, action: string, request?: unknown): Promise<string | undefined> {
    return this.#store.askFaultPort(this.members.indexOf(name), action, request).catch(() => undefined)
  }

  #member(name: string): Member {
    return defined(this.#started.get(name), `member ${name}`)
  }
}
