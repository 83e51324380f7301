/**
 * Saves snapshot files from members during the faults and restores each of them. Both the restored keys and a
 * streamed read must match what the cluster had at the file's revision, and all members must report the same
 * hash for that revision.
 */
import { sometimes } from '../../../../lib/platform/instrumentation/coverage.ts'
import { type GrpcChannel, GrpcError, grpcCodes } from '../../../../lib/platform/grpc.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { type KeyValue, type StoreClient, StoreError } from '../../../../store/client/index.ts'
import { EtcdRangeRequest, RangeStreamResponse } from '../../../../store/etcd-protocol/kv.ts'
import { HashKvRequest, HashKvResponse } from '../../../../store/etcd-protocol/maintenance.ts'
import {
  fetchSnapshot,
  MemoryBackendHost,
  restoreSnapshot,
  SnapshotRefused,
} from '../../../../store/index.ts'
import { openStoreMachine } from '../../../../store/machine/boot.ts'
import { decodeKeyValue } from '../../../../store/mvcc/record.ts'
import { readTxn } from '../../../../store/txn/txn.ts'
import { bytesOf, binaryTextOf } from '../../../../store/model/key-space.ts'
import { showKeyValues } from '../../../../store/model/text.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { SimStoreCluster } from './cluster.ts'

const allKeys = { key: bytesOf('\0'), rangeEnd: bytesOf('\0') }
const options = { timeoutMs: 500 }
const bumpRevision = 1000
const pauseMsMax = 1500

interface Backup {
  readonly revision: number
  readonly kvs: readonly KeyValue[]
}

export class BackupClient {
  readonly #simulation: Simulation
  readonly #store: SimStoreCluster
  readonly #client: StoreClient
  readonly #random: Random

  constructor(simulation: Simulation, store: SimStoreCluster, random: Random) {
    this.#simulation = simulation
    this.#store = store
    this.#client = store.nativeClient(simulation.outside)
    this.#random = random
  }

  async run(untilMs: number): Promise<void> {
    while (this.#simulation.world.nowMs < untilMs) {
      await this.#simulation.sleep(this.#random.int(pauseMsMax))
      await this.#turn().catch((error: unknown) => {
        if (error instanceof StoreError && error.code === 'future-revision') throw error
        if (![GrpcError, StoreError, SnapshotRefused].some((type) => error instanceof type)) throw error
      })
    }
  }

  async #turn(): Promise<void> {
    const name = pick(this.#random, this.#store.names)
    const file = await this.#store.withChannel(name, (channel) => this.#fetch(channel))
    if (!file) return
    const { revision, kvs } = await this.#restore(file)
    const stored = await this.#client.range({ ...allKeys, revision }, options)
    const found = showKeyValues(kvs)
    const expected = showKeyValues(stored.kvs)
    sometimes('store: a snapshot file with keys is restored', kvs.length > 0)
    if (found !== expected)
      this.#violate(
        `a file from ${name} has\n      ${found}\n    at ${revision} instead of\n      ${expected}`,
      )
    const streamed = await this.#store.withChannel(name, (channel) => this.#stream(channel, revision))
    if (streamed !== undefined && streamed !== kvs.map(showEntry).join())
      this.#violate(`${name} streamed [${streamed}] at revision ${revision} instead of ${expected}`)
    await this.#compareHashes(revision)
  }

  /** Undefined if the member does not finish in time. */
  async #fetch(channel: GrpcChannel): Promise<Uint8Array | undefined> {
    const chunks: Uint8Array[] = []
    const fetching = fetchSnapshot(channel, { user: undefined, write: (bytes) => chunks.push(bytes.slice()) })
    const sizeBytes = await Promise.race([fetching, this.#simulation.sleep(options.timeoutMs)])
    return sizeBytes === undefined ? undefined : Buffer.concat(chunks)
  }

  /** All keys through RangeStream. Undefined if the call fails or does not finish in time. */
  async #stream(channel: GrpcChannel, revision: number): Promise<string | undefined> {
    const stream = channel.stream('/etcdserverpb.KV/RangeStream', {})
    const entries: string[] = []
    let result: string | undefined
    stream.onMessage = (message) =>
      entries.push(...(RangeStreamResponse.decode(message).rangeResponse?.kvs ?? []).map(showEntry))
    stream.onEnd = ({ code }) => {
      if (code === grpcCodes.ok) result = entries.join()
    }
    stream.send(EtcdRangeRequest.encode({ ...allKeys, revision }))
    stream.end()
    await this.#simulation.sleep(50)
    return result
  }

  async #restore(file: Uint8Array): Promise<Backup> {
    const platform = this.#simulation.outside
    const directory = `/restored-${this.#random.int(2 ** 31)}`
    const host = new MemoryBackendHost({ clock: platform.clock })
    const read = (position: number, length: number): Uint8Array => file.subarray(position, position + length)
    const { revision } = await restoreSnapshot(platform, {
      source: { path: 'snapshot.db', sizeBytes: file.length, read },
      directory,
      host,
      name: 'restored',
      memberNames: ['restored'],
      clusterToken: 'restored',
      bumpRevision,
      skipHashCheck: false,
    })
    const machine = await openStoreMachine(platform, { directory, host })
    const { mvcc, leases } = machine.state
    const request = { compare: [], success: [{ type: 'range' as const, ...allKeys }], failure: [] }
    const [result] = readTxn(mvcc, request, Infinity).results
    const kvs = result?.type === 'range' ? result.records.map(decodeKeyValue) : []
    const orphans = kvs.filter(({ lease }) => lease !== undefined && !leases.has(lease))
    if (orphans.length > 0) this.#violate(`a file lacks the leases of ${showKeyValues(orphans)}`)
    await machine.close()
    return { revision: revision - bumpRevision, kvs }
  }

  /** Hashes are comparable only between members that have the same compact revision. */
  async #compareHashes(revision: number): Promise<void> {
    const hashes = new Map<number, number>()
    for (const name of this.#store.names) {
      const response = await this.#store.withChannel(name, (channel) =>
        channel.unary('/etcdserverpb.Maintenance/HashKV', HashKvRequest.encode({ revision }), options),
      )
      const { hash, compactRevision } = HashKvResponse.decode(response)
      if ((hashes.get(compactRevision) ?? hash) !== hash)
        this.#violate(`${name} has another hash at revision ${revision} than the members before it`)
      hashes.set(compactRevision, hash)
    }
  }

  #violate(message: string): void {
    this.#simulation.violate('backups', message)
  }
}

function showEntry({ key, value, modRevision }: Pick<KeyValue, 'key' | 'value' | 'modRevision'>): string {
  return `${binaryTextOf(key)}=${binaryTextOf(value)}@${modRevision}`
}
