/** A simulated cluster for membership changes, with a background writer that tracks acknowledged writes. */
import { defined } from '../../lib/platform/assert.ts'
import { type StoreClient, StoreError } from '../client/index.ts'
import {
  utf8Bytes,
  ClusterFixture,
  type FixtureMember,
  type FixtureOptions,
  putTransaction,
  utf8Text,
} from '../cluster.fixture.ts'
import type { MemberInfo, MembershipChange } from '../members/member-info.ts'
import type { Responder } from './responder.ts'
import type { StoreService } from './service.ts'

interface Asserts {
  same(found: unknown, wanted: unknown, ...message: [] | [string]): unknown
  ok(found: unknown, ...message: [] | [string]): unknown
}

export class MembershipWorld {
  readonly cluster: ClusterFixture
  readonly #client: StoreClient
  readonly #acknowledged = new Map<string, string>()
  readonly #decommissioned = new Set<FixtureMember>()
  #isLoading = false
  #load: Promise<void> = Promise.resolve()
  /** Round-robin position for choosing the member to call. */
  #turn = 0

  constructor(options: FixtureOptions) {
    this.cluster = new ClusterFixture({
      ...options,
      config: {
        raftTuning: { snapshotEntries: 50, catchUpEntries: 20, walSegmentBytes: 16_384 },
        ...options.config,
      },
    })
    this.#client = this.cluster.client()
  }

  /** Starts all members and waits until they are published in the log. */
  async start(): Promise<void> {
    await this.cluster.start()
    await this.cluster.waitForLeader()
    const isPublished = () => this.listNow()?.every(({ name }) => name !== '') === true
    const found = await this.cluster.world.runUntil(isPublished, 10_000)
    if (!found) throw new Error(`the members were not published: ${JSON.stringify(this.listNow())}`)
  }

  at(name: string): FixtureMember {
    return defined(
      this.cluster.members.find((member) => member.name === name),
      name,
    )
  }

  idOf(member: FixtureMember): string {
    const { id } = defined(
      this.listNow()?.find(({ peerUrls }) => peerUrls.some((url) => url.includes(`//${member.name}:`))),
      `member ${member.name}`,
    )
    return id
  }

  /** Calls the service on `at`, or on the next member in rotation. */
  invoke<T>(run: (service: StoreService, respond: Responder<T>) => void, at?: FixtureMember): Promise<T> {
    const up = this.cluster.members.filter(({ member }) => member && !member.inspect.service.replica.isClosed)
    this.#turn += 1
    const { service } = defined((at ?? up[this.#turn % up.length])?.member, 'a running member').inspect
    return this.cluster.settle(
      new Promise<T>((resolve, reject) => {
        run(service, (result) => {
          if (result instanceof Error) reject(result)
          else resolve(result)
        })
      }),
    )
  }

  change(
    run: (service: StoreService, respond: Responder<MembershipChange>) => void,
  ): Promise<MembershipChange> {
    return this.invoke(run)
  }

  list(): Promise<readonly MemberInfo[]> {
    return this.invoke((service, respond) => service.members.list({ isLinearizable: true }, respond))
  }

  /** Returns the leader's applied member list. */
  listNow(): readonly MemberInfo[] | undefined {
    return this.cluster.leader()?.member?.inspect.service.members.members()
  }

  async names(): Promise<readonly string[]> {
    return (await this.list()).map(({ name }) => name).sort()
  }

  /** Waits until all members have been connected long enough for a change to be allowed. */
  async untilHealthy(): Promise<void> {
    await this.cluster.world.run(5_500)
  }

  async put(key: string, value: string): Promise<void> {
    await this.cluster.settle(this.#client.txn(putTransaction(key, value)))
  }

  /** Adds a learner and promotes it once it has caught up. */
  async join(name: string): Promise<MemberInfo> {
    const peerUrls = [`https://${name}:2380`]
    const { member } = await this.change((service, respond) =>
      service.members.add({ peerUrls, isLearner: true }, respond),
    )
    const { id } = defined(member, 'added member')
    await this.startJoining(name)
    await this.cluster.world.runUntil(
      () => this.listNow()?.some((each) => each.name === name) === true,
      10_000,
    )
    for (;;) {
      try {
        const promoted = await this.change((service, respond) => service.members.promote(id, respond))
        return defined(promoted.member, 'promoted member')
      } catch (error) {
        if (!(error instanceof StoreError) || error.code !== 'learner-not-ready') throw error
        await this.cluster.world.run(200)
      }
    }
  }

  async startJoining(name: string): Promise<void> {
    const others = this.cluster.members.filter(({ member }) => member).map((member) => member.name)
    await this.cluster.startMember(this.cluster.addMachine(name, others))
  }

  /** Removes a member and waits for it to exit. */
  async leave(name: string): Promise<void> {
    const member = this.at(name)
    await this.change((service, respond) => service.members.remove(this.idOf(member), respond))
    await this.#gone(member)
  }

  async replace(old: string, next: string): Promise<void> {
    const member = this.at(old)
    const peerUrls = [`https://${next}:2380`]
    await this.change((service, respond) =>
      service.members.replace({ remove: this.idOf(member), peerUrls }, respond),
    )
    await this.startJoining(next)
    await this.#gone(member)
  }

  async #gone(member: FixtureMember): Promise<void> {
    await this.cluster.settle(defined(member.member, member.name).removed)
    this.cluster.kill(member)
  }

  /** Permanently shuts down a removed member's machine. */
  decommission(member: FixtureMember): void {
    this.#decommissioned.add(member)
    if (member.member) this.cluster.kill(member)
  }

  isDecommissioned(member: FixtureMember): boolean {
    return this.#decommissioned.has(member)
  }

  /** Restarts and reconnects all current members, and waits for them to converge. */
  async healAndConverge(): Promise<void> {
    const { world } = this.cluster
    world.network.links.healAll()
    for (const member of this.cluster.members)
      if (!member.member && !this.isDecommissioned(member)) await this.cluster.restart(member)
    await this.cluster.waitForLeader()
    await world.run(8_000)
    await this.pauseLoad()
    await world.run(2_000)
  }

  /** Whether all members in the leader's configuration have the same state. */
  agree(): boolean {
    const members = this.listNow() ?? []
    const started = members.filter(({ name }) => name !== '')
    const held = started.map(({ name }) => {
      const { state } = defined(this.at(name).member, name).inspect.machine
      return `${state.index} ${state.mvcc.revision} ${JSON.stringify(state.members.contents())}`
    })
    return members.length > 0 && new Set(held).size === 1
  }

  describe(): string {
    return this.cluster.members
      .map(({ name, member }) => {
        const status = member?.status()
        return status
          ? `${name} ${status.role} applied ${status.appliedIndex} term ${status.term}`
          : `${name} down`
      })
      .join('; ')
  }

  /** Starts the background writer. */
  beginLoad(): void {
    this.#isLoading = true
    this.#load = this.#write()
  }

  async #write(): Promise<void> {
    const { clock } = this.cluster.world.startProcess({
      name: 'pace',
      machine: this.cluster.world.machine('pace'),
    }).platform
    let i = 0
    while (this.#isLoading) {
      i += 1
      const key = `load${i % 50}`
      try {
        await this.#client.txn(putTransaction(key, String(i)))
        this.#acknowledged.set(key, String(i))
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        // The outcome is unknown, so the last acknowledged value may have been overwritten.
        this.#acknowledged.delete(key)
      }
      await new Promise<void>((resolve) => clock.setTimer(20, resolve))
    }
  }

  async pauseLoad(): Promise<void> {
    this.#isLoading = false
    await this.cluster.settle(this.#load)
  }

  /** Stops the writer and verifies all acknowledged writes. */
  async endLoad(t: Asserts): Promise<void> {
    await this.pauseLoad()
    const found = await this.cluster.settle(
      this.#client.range({ key: utf8Bytes('load'), rangeEnd: utf8Bytes('loae') }),
    )
    const values = new Map(found.kvs.map((kv) => [utf8Text(kv.key), utf8Text(kv.value)]))
    const lost = [...this.#acknowledged].filter(([key, value]) => values.get(key) !== value)
    t.same(lost, [], 'no acknowledged write is lost')
    t.ok(found.revision > 200, `${found.revision} revisions`)
    this.check(t)
  }

  /** Checks that no assertion failed and that the running members agree. */
  check(t: Asserts): void {
    t.same(this.cluster.world.violations, [])
  }
}
