/**
 * Real members with their WAL, LevelDB and sockets, which all lose power at the same moment. A client writes
 * through checkpoints, recycled segments, compactions and a restart, which in a cluster needs a snapshot.
 */
import { readdirSync } from 'node:fs'
import { assert, defined, messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { createStoreClient, type StoreClient } from '../../store/client/index.ts'
import { type StoreMember, startStoreMember } from '../../store/index.ts'
import { fromKeyText, toKeyText } from '../../store/mvcc/key.ts'
import { lastReport, type PowerCutWorkload } from './workload.ts'

const firstPort = 24_900
const writeCount = 100
const recoveryMs = 30_000
const all = { key: fromKeyText('k'), rangeEnd: fromKeyText('l') }
const raftTuning = {
  heartbeatMs: 10,
  electionTimeoutMs: 250,
  walSegmentBytes: 8192,
  snapshotEntries: 15,
  catchUpEntries: 3,
}

export function membersWorkload(count: number): PowerCutWorkload {
  return {
    run: (directory, seed, report) =>
      new Members(directory, count).use(async (members) => {
        const random = seededRandom(seed)
        const stopAt = 20 + random.int(10)
        const startAt = 70 + random.int(10)
        for (let index = 0; index < writeCount; index += 1) {
          if (index === stopAt) await members.stop(count - 1)
          if (index === (count === 1 ? stopAt : startAt)) await members.start(count - 1)
          const revision = await members.write(index)
          report(`acknowledged ${index + 1} ${revision}`)
          // A compaction that fails because the leader has changed is not needed.
          if (index % 30 === 29) await members.client.compact(revision).catch(() => {})
        }
        await members.agree()
        const hasInstalled = readdirSync(`${directory}/m${count}`).some((name) => /^db-(?!1$)/.test(name))
        assert(count === 1 || hasInstalled, 'the restarted member needed no snapshot')
      }),

    check: (directory, _seed, reported) =>
      new Members(directory, count).use(async (members) => {
        const [acknowledged = 0, revision = 0] = lastReport(reported, 'acknowledged')
        const found = await members.client.range(all, { timeoutMs: recoveryMs })
        const values = new Map(found.kvs.map(({ key, value }) => [toKeyText(key), toKeyText(value)]))
        for (let index = 0; index < acknowledged; index += 1)
          if (values.get(`k${index}`) !== valueOf(index)) return `write ${index} of ${acknowledged} is lost`
        if (found.revision < revision) return `the revision fell from ${revision} to ${found.revision}`
        await members.write(writeCount)
        await members.agree()
        return undefined
      }),
  }
}

function valueOf(index: number): string {
  return `${index} `.repeat(150)
}

class Members {
  readonly client: StoreClient
  readonly #directory: string
  readonly #platform: Platform
  readonly #running: (StoreMember | undefined)[]
  readonly #halted = Promise.withResolvers<Error>()

  constructor(directory: string, count: number) {
    this.#directory = directory
    this.#platform = createNodePlatform({
      component: 'store',
      logLevel: 'silent',
      fatal: this.#halted.resolve,
    })
    this.#running = Array.from({ length: count }, () => undefined)
    const endpoints = this.#running.map((_, index) => addressOf(index, 'client'))
    this.client = createStoreClient(this.#platform, { endpoints, tls: undefined })
  }

  /** Starts the members, runs `work`, and stops them. @throws if one does not start, or halts */
  async use<T>(work: (members: Members) => Promise<T>): Promise<T> {
    try {
      for (const index of this.#running.keys()) await this.start(index)
      return await Promise.race([work(this), this.#halted.promise.then((error) => Promise.reject(error))])
    } finally {
      await this.client.close()
      // The leader goes last, so that it has nobody to wait for in a transfer.
      const order = [...this.#running.keys()].sort((a, b) => this.#leads(a) - this.#leads(b))
      for (const index of order) await this.stop(index)
    }
  }

  #leads(index: number): number {
    return Number(this.#running[index]?.inspect.service.replica.isLeader === true)
  }

  async start(index: number): Promise<void> {
    this.#running[index] = await startStoreMember(this.#platform, {
      name: `m${index + 1}`,
      dataDir: `${this.#directory}/m${index + 1}`,
      initialCluster: this.#running.map((_, each) => ({
        name: `m${each + 1}`,
        address: addressOf(each, 'peer'),
      })),
      initialClusterToken: 'power cuts',
      listenPeer: addressOf(index, 'peer'),
      listenClient: addressOf(index, 'client'),
      tls: undefined,
      peerTls: undefined,
      backend: 'level',
      raftTuning,
    })
  }

  async stop(index: number): Promise<void> {
    await this.#running[index]?.close()
    this.#running[index] = undefined
  }

  /** Writes a new key, and overwrites another so that compactions have work. Returns the revision. */
  write(index: number): Promise<number> {
    const value = fromKeyText(valueOf(index))
    const success = [`k${index}`, 'latest'].map(
      (key) => ({ type: 'put', key: fromKeyText(key), value }) as const,
    )
    return this.#eventually(
      async () => (await this.client.txn({ compare: [], success, failure: [] })).revision,
    )
  }

  /** Waits until every member has the same revision and the same keys. */
  agree(): Promise<void> {
    return this.#eventually(async () => {
      const states = this.#running.map((member) => {
        const { mvcc } = defined(member, 'a running member').inspect.machine.state
        return `${mvcc.liveKeys} keys at revision ${mvcc.revision}`
      })
      assert(new Set(states).size === 1, () => `the members have ${states.join('; ')}`)
    })
  }

  async #eventually<T>(attempt: () => Promise<T>): Promise<T> {
    const { clock } = this.#platform
    for (const endMs = clock.monotonicMs() + recoveryMs; ; await sleep(clock, 5)) {
      try {
        return await attempt()
      } catch (error) {
        const isOver = clock.monotonicMs() > endMs || this.#running.every((member) => !member)
        if (isOver) throw new Error(`no progress: ${messageOf(error)}`)
      }
    }
  }
}

function addressOf(index: number, port: 'client' | 'peer') {
  return { host: '127.0.0.1', port: firstPort + 2 * index + Number(port === 'peer') }
}
