/** What the benchmark's clusters of Skedia and etcd have in common: three members of a `RealStoreCluster`. */
import type { ProcessAction } from '../../../lib/faults/actions.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { pollUntil } from '../../../harness/real/children.ts'
import {
  type MemberStart,
  RealStoreCluster,
  type StoreClusterOptions,
} from '../../../harness/real/store-cluster.ts'
import { GrpcDriver } from './grpc-driver.ts'
import type { MeasuredCluster, MemberProcess, BenchSubject } from './subject.ts'

const indexes = [0, 1, 2]

export abstract class BenchCluster implements MeasuredCluster {
  readonly name: string
  readonly members: readonly MemberProcess[]
  protected readonly store: RealStoreCluster

  constructor(options: StoreClusterOptions) {
    this.name = options.program ?? 'skedia'
    const flags = ['--quota-backend-bytes=17179869184', ...(options.flags ?? [])]
    this.store = new RealStoreCluster({ ...options, flags })
    const store = this.store
    this.members = indexes.map((index) => ({
      index,
      name: store.nameOf(index),
      get pid() {
        return store.pid(index)
      },
      clientPort: store.clientAddress(index).port,
    }))
  }

  abstract isServing(member: MemberProcess): Promise<boolean>

  protected abstract isLeading(member: MemberProcess): Promise<boolean>

  /** Starts all members in an empty directory, and waits for a leader. */
  async open(): Promise<void> {
    this.store.clear()
    await this.prepare?.()
    for (const member of this.members)
      this.store.spawn(member.index, { ...this.startOf?.(member), members: indexes })
    for (const member of this.members)
      await pollUntil(`${member.name} of ${this.name} is up`, () => this.isServing(member))
    await this.leader()
  }

  /** Writes the files that the members need. */
  protected prepare?(): Promise<void>

  protected startOf?(member: MemberProcess): MemberStart

  act(action: ProcessAction, name: string): Promise<void> {
    return this.store.act(action, name)
  }

  async leader(): Promise<MemberProcess> {
    let found: MemberProcess | undefined
    await pollUntil(`a member of ${this.name} leads`, async () => {
      for (const member of this.members) if (await this.isLeading(member)) found = member
      return found !== undefined
    })
    return defined(found, 'the leader')
  }

  /** The cluster, accessed through etcd's gRPC API; requests go to the leader. */
  grpc(): BenchSubject {
    const connect = async (): Promise<GrpcDriver> => {
      const leader = await this.leader()
      const ordered = [leader, ...this.members.filter((member) => member !== leader)]
      return new GrpcDriver(ordered.map(({ clientPort }) => `http://127.0.0.1:${clientPort}`))
    }
    return { label: `${this.name} gRPC`, cluster: this, connect }
  }

  /** Stops all members gracefully, so that they write their profiles. */
  async stop(): Promise<void> {
    await Promise.all(indexes.map((index) => this.store.stop(index, 'SIGTERM')))
  }

  close(): Promise<void> {
    return this.store.close()
  }
}
