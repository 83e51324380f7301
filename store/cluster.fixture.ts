/** A test cluster of real store members on simulated machines. */
import { defined } from '../lib/platform/assert.ts'
import type { Platform } from '../lib/platform/platform.ts'
import { seededRandom } from '../lib/platform/random.ts'
import { type SimProcess, SimWorld, simIdentity } from '../lib/platform/sim/index.ts'
import type { BackendHost } from './backend/backend.ts'
import { MemoryBackendHost } from './backend/memory/memory-backend.ts'
import { createStoreClient, type StoreClient } from './client/index.ts'
import type { StoreMemberConfig } from './server/config.ts'
import { type StoreMember, startStoreMember } from './server/member.ts'

export interface FixtureMember {
  readonly name: string
  readonly host: MemoryBackendHost
  /** Per-member configuration overrides. */
  config: Partial<StoreMemberConfig>
  process: SimProcess
  member: StoreMember | undefined
}

export interface FixtureOptions {
  readonly seed: bigint
  readonly members?: number
  readonly config?: Partial<StoreMemberConfig>
  /** Wraps a member's backend at each start. */
  readonly backend?: (host: MemoryBackendHost, name: string) => BackendHost
  /** Overrides parts of a member's platform at each start. */
  readonly platform?: (platform: Platform, name: string) => Platform
}

const tls = simIdentity('store ca', 'member', [])

export class ClusterFixture {
  readonly world: SimWorld
  readonly members: FixtureMember[]
  readonly #options: FixtureOptions
  readonly #names: readonly string[]

  constructor(options: FixtureOptions) {
    this.#options = options
    this.world = new SimWorld(options.seed)
    this.#names = Array.from({ length: options.members ?? 3 }, (_, i) => `m${i + 1}`)
    this.members = this.#names.map((name) => this.#newMember(name))
  }

  #newMember(name: string, config: Partial<StoreMemberConfig> = {}): FixtureMember {
    const machine = this.world.machine(name)
    const process = this.world.startProcess({ name, machine })
    // Run the disk on a separate machine, so that its timers survive kills and power loss.
    const disk = this.world.startProcess({
      name: `${name}-disk`,
      machine: this.world.machine(`${name}-disk`),
    })
    const host = new MemoryBackendHost({ clock: disk.platform.clock })
    return { name, process, host, config, member: undefined }
  }

  /** Adds a machine that will join the cluster through the members in `others`. */
  addMachine(name: string, others: readonly string[]): FixtureMember {
    const initialCluster = [name, ...others].map((each) => ({
      name: each,
      address: { host: each, port: 2380 },
    }))
    const member = this.#newMember(name, { initialCluster, initialClusterState: 'existing' })
    this.members.push(member)
    return member
  }

  /** Starts every member. */
  async start(): Promise<void> {
    await Promise.all(this.members.map((member) => this.startMember(member)))
  }

  async startMember(at: FixtureMember): Promise<void> {
    const { process } = at
    const { platform } = process
    const starting = startStoreMember(this.#options.platform?.(platform, at.name) ?? platform, {
      name: at.name,
      dataDir: '/data',
      initialCluster: this.#names.map((name) => ({ name, address: { host: name, port: 2380 } })),
      initialClusterToken: 'token',
      listenPeer: { host: at.name, port: 2380 },
      listenClient: { host: at.name, port: 2379 },
      tls,
      peerTls: tls,
      backend: this.#options.backend?.(at.host, at.name) ?? at.host,
      ...this.#options.config,
      ...at.config,
    })
    // The start promise never settles if the process is killed.
    at.member = await this.settle(starting, 60_000, () => !process.isAlive)
  }

  /** Simulates SIGKILL. */
  kill(at: FixtureMember): void {
    this.world.kill(at.process)
    at.host.kill()
    at.member = undefined
  }

  /** Simulates power loss, which drops unsynced bytes and batches since the last checkpoint. */
  cutPower(at: FixtureMember, seed: bigint): void {
    this.world.cutPower(at.process.machine)
    at.host.crash(seededRandom(seed))
    at.member = undefined
  }

  /** Restarts a killed member on the same machine. */
  async restart(at: FixtureMember): Promise<void> {
    at.process = this.world.startProcess({ name: at.name, machine: at.process.machine })
    await this.startMember(at)
  }

  client(name = 'client', hosts: readonly string[] = this.#names): StoreClient {
    const { platform } = this.world.startProcess({ name, machine: this.world.machine(name) })
    return createStoreClient(platform, {
      endpoints: hosts.map((host) => ({ host, port: 2379 })),
      tls: simIdentity('store ca', name),
    })
  }

  leader(): FixtureMember | undefined {
    return this.members.find(({ member }) => member?.status().role === 'leader')
  }

  async waitForLeader(): Promise<FixtureMember> {
    await this.world.runUntil(() => this.leader() !== undefined, 10_000)
    return defined(this.leader(), 'leader')
  }

  /** Runs the world until every running member knows the leader and has published its name. */
  async waitUntilFormed(): Promise<void> {
    const isReady = ({ member, name }: FixtureMember) =>
      !member ||
      (member.status().leaderId !== undefined &&
        member.inspect.machine.state.members.get(member.id)?.name === name)
    const inTime = await this.world.runUntil(() => this.members.every(isReady), 10_000)
    if (!inTime) throw new Error('the cluster never formed')
  }

  /** Runs the simulation until the promise settles. Fails early if `shouldAbort` returns true. */
  async settle<T>(promise: Promise<T>, timeoutMs = 60_000, shouldAbort = (): boolean => false): Promise<T> {
    let isSettled = false
    const watched = promise.finally(() => {
      isSettled = true
    })
    watched.catch(() => {}) // the caller handles the rejection by awaiting `promise`
    await this.world.runUntil(() => isSettled || shouldAbort(), timeoutMs, 1)
    if (!isSettled) throw new Error(`never settled; violations: ${JSON.stringify(this.world.violations)}`)
    return promise
  }
}

const encoder = new TextEncoder()

export const utf8Bytes = (text: string): Uint8Array => encoder.encode(text)
export const utf8Text = (value: Uint8Array): string => new TextDecoder().decode(value)

/** A transaction of one put. */
export function putTransaction(
  key: string,
  value: string,
  options?: { readonly lease?: string; readonly prevKv?: boolean },
) {
  return {
    compare: [],
    success: [{ type: 'put' as const, key: utf8Bytes(key), value: utf8Bytes(value), ...options }],
    failure: [],
  }
}

/** A transaction of one delete. */
export function deleteOf(key: string, rangeEnd?: string) {
  const end = rangeEnd === undefined ? {} : { rangeEnd: utf8Bytes(rangeEnd) }
  return { compare: [], success: [{ type: 'delete' as const, key: utf8Bytes(key), ...end }], failure: [] }
}
