/**
 * Store members that a check starts in a temporary directory: Skedia's, or etcd's as a control. Faults are
 * real where the machine supports them (nftables, libfaketime, a full disk), and are injected through the
 * fault port otherwise.
 */

import type { Action } from '../../faults/actions.ts'
import { ImpairmentBoard, impairThrough } from '../../faults/impairments/impairment-board.ts'
import { actOn } from '../../cluster/health/health-client.ts'
import { v8Flags } from '../../cluster/definition/memory-settings.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { SupervisedProcess } from '../../cluster/supervisor/supervised-process.ts'
import type { Impairment } from '../../faults/impairments/impairment.ts'
import { assert, defined } from '../../platform/assert.ts'
import { toHex } from '../../platform/hex.ts'
import { type Address, formatAddress, type HttpClient } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { createEtcdClient, createStoreClient, type StoreClient } from '../../store/client/index.ts'
import { type MemberLocation, memberFlags } from '../processes/member-flags.ts'
import { FakeTime, findFakeTime } from './fake-time.ts'
import { Namespaces } from './namespaces.ts'
import type { FaultFamily } from './plan.ts'
import { mountSmallDisk, type SmallDisk } from './small-disk.ts'
import type { Subject } from './subject.ts'
import type { Undo } from '../../faults/target.ts'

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
  readonly process: SupervisedProcess
  readonly disk: SmallDisk | undefined
  readonly time: FakeTime | undefined
}

const ports = ['client', 'peer', 'health'] as const
export const portsPerMember: number = ports.length

/**
 * Resolves when the processes have started. Cleans up on failure.
 * @throws ProcessError, FilesError
 */
export async function startOwnMembers(platform: Platform, options: OwnMembersOptions): Promise<Subject> {
  const members = new OwnMembers(platform, options)
  try {
    await members.start()
    return members
  } catch (error) {
    await members.close()
    throw error
  }
}

class OwnMembers implements Subject {
  readonly title: string
  readonly members: readonly string[]
  readonly isShared = false
  readonly isCompacted: boolean
  readonly #platform: Platform
  readonly #options: OwnMembersOptions
  readonly #dir: string
  readonly #token: string
  readonly #http: HttpClient
  readonly #namespaces: Namespaces | undefined
  readonly #started = new Map<string, Member>()
  readonly #crashes: string[] = []
  /** For each member, the number of disk-full log lines at its last exit. */
  readonly #diskFullCounts = new Map<string, number>()
  #board: ImpairmentBoard | undefined

  constructor(platform: Platform, options: OwnMembersOptions) {
    const { program, count, hasNamespaces, shell } = options
    const secret = (bytes: number): string => toHex(platform.crypto.randomBytes(bytes))
    this.members = Array.from({ length: count }, (_, index) => `m${index + 1}`)
    this.title = `new ${program} members ${this.members.join(' ')} ${hasNamespaces ? 'in network namespaces' : 'on loopback'}`
    // A control must be free of known bugs: etcd 3.4.23 drops a delete from a watch that starts at the
    // compact revision.
    this.isCompacted = program === 'skedia'
    this.#platform = platform
    this.#options = options
    this.#dir = `${shell.env['TMPDIR'] ?? '/tmp'}/skedia-check-${secret(6)}`
    this.#token = secret(16)
    this.#http = platform.network.httpClient({ connectTimeoutMs: 1_000 })
    this.#namespaces = hasNamespaces ? new Namespaces(platform.processes, this.members) : undefined
  }

  async start(): Promise<void> {
    const { files, clock } = this.#platform
    const { families } = this.#options
    files.makeDirectory(this.#dir, { mode: 0o700 })
    files.write(`${this.#dir}/fault-token`, this.#token)
    await this.#namespaces?.create()
    const peers = Object.fromEntries(
      this.members.map((name) => [name, formatAddress(this.#address(name, 'peer'))]),
    )
    this.#board = new ImpairmentBoard({
      clock,
      peers,
      send: (name, request) => this.#askFaultPort(name, 'impair', request),
    })
    const library = families.includes('clock') ? findFakeTime(files) : undefined
    for (const name of this.members) {
      const home = `${this.#dir}/${name}`
      files.makeDirectory(home)
      const time =
        library === undefined ? undefined : new FakeTime(files, { library, offsetFile: `${home}.time` })
      time?.shift(0)
      const disk = families.includes('full-disk') ? await mountSmallDisk(this.#platform, home) : undefined
      this.#started.set(name, { process: this.#supervise(name, time), disk, time })
    }
    await Promise.all(this.members.map((name) => this.act('start', name)))
  }

  connect(member: string | undefined): StoreClient {
    const endpoints = (member === undefined ? this.members : [member]).map((name) =>
      this.#address(name, 'client'),
    )
    const isNative = member === undefined && this.#options.program === 'skedia'
    return (isNative ? createStoreClient : createEtcdClient)(this.#platform, { endpoints, tls: undefined })
  }

  async act(action: Action, member: string): Promise<void> {
    assert(action !== 'cut' && action !== 'heal' && action !== 'power-off', `a bare member has no ${action}`)
    await this.#member(member).process[action]()
  }

  async impair(impairment: Impairment): Promise<Undo | undefined> {
    if (impairment.kind === 'cut' && impairment.links.length > 0 && this.#namespaces)
      return this.#namespaces.cut(impairment.links)
    if (impairment.kind === 'clock-jump' && this.#member(impairment.member).time)
      return this.#shiftTime(impairment.member, impairment.offsetMs)
    return impairThrough(defined(this.#board, 'board'), impairment)
  }

  async crashes(): Promise<readonly string[]> {
    return this.#crashes
  }

  logFileOf(member: string): string {
    return `${this.#dir}/${member}.log`
  }

  async close(): Promise<void> {
    this.#board?.close()
    this.#http.close()
    const members = [...this.#started.values()]
    this.#started.clear()
    await Promise.all(members.map((member) => member.process.kill()))
    await Promise.all([this.#namespaces?.remove(), ...members.map(async ({ disk }) => disk?.unmount())])
    this.#platform.files.remove(this.#dir)
  }

  async fillDisk(name: string): Promise<Undo> {
    const before = this.#countDiskFullLines(name)
    const free = await defined(this.#member(name).disk, 'small disk').fill()
    return async () => {
      free()
      return this.#countDiskFullLines(name) > before ? 'it logged that no space was left' : undefined
    }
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

  #supervise(name: string, time: FakeTime | undefined): SupervisedProcess {
    const { clock, processes } = this.#platform
    const [command = '', ...args] = [
      ...(this.#namespaces?.commandPrefix(name) ?? []),
      ...(time?.commandPrefix ?? []),
      ...this.#commandOf(name),
    ]
    const { PATH = '', SKEDIA_DIST = '', SKEDIA_RAFT_TRACE = '' } = this.#options.shell.env
    let lastPid: number | undefined
    const supervised: SupervisedProcess = new SupervisedProcess({
      name,
      kind: 'store',
      commandLine: () => ({ command, args }),
      env: { PATH, SKEDIA_DIST, SKEDIA_RAFT_TRACE, SKEDIA_SUPERVISED: '1' },
      logFile: this.logFileOf(name),
      clock,
      processes,
      onChange: () => {
        const { pid } = supervised.view()
        if (lastPid !== undefined && lastPid !== pid) time?.cleanUpAfter(lastPid)
        lastPid = pid
      },
      onUnexpectedExit: (reason) => {
        // Exiting is a valid response to a full disk.
        const diskFullLines = this.#countDiskFullLines(name)
        if (diskFullLines === (this.#diskFullCounts.get(name) ?? 0))
          this.#crashes.push(`${name} exited unexpectedly (${reason})`)
        this.#diskFullCounts.set(name, diskFullLines)
      },
    })
    return supervised
  }

  #commandOf(name: string): readonly string[] {
    const { program, shell } = this.#options
    const locationOf = (each: string): MemberLocation => ({
      name: each,
      dataDir: `${this.#dir}/${each}/data`,
      clientUrl: this.#url(each, 'client'),
      peerUrl: this.#url(each, 'peer'),
    })
    const flags = [...memberFlags(locationOf(name), this.members.map(locationOf)), '--snapshot-count=500']
    // With etcd's default timeouts, most faults would end before an election.
    if (program === 'etcd') return ['etcd', ...flags, '--heartbeat-interval=50', '--election-timeout=400']
    const faultPort = [
      `--fault-token-file=${this.#dir}/fault-token`,
      `--healthz-bind-address=${formatAddress(this.#address(name, 'health'))}`,
    ]
    return [shell.nodePath, ...v8Flags('alone'), shell.entry, 'store', ...flags, ...faultPort]
  }

  #askFaultPort(name: string, action: string, request?: unknown): Promise<string | undefined> {
    return actOn(this.#platform, this.#http, {
      url: this.#url(name, 'health'),
      action,
      token: this.#token,
      request,
    })
  }

  #address(name: string, port: (typeof ports)[number]): Address {
    const offset = this.members.indexOf(name) * portsPerMember + ports.indexOf(port)
    return { host: this.#namespaces?.hostOf(name) ?? '127.0.0.1', port: this.#options.basePort + offset }
  }

  #url(name: string, port: (typeof ports)[number]): string {
    return `http://${formatAddress(this.#address(name, port))}`
  }

  #member(name: string): Member {
    return defined(this.#started.get(name), `member ${name}`)
  }
}
