/** Helpers to drive and inspect a state machine without Raft. */
import { defined } from '../../lib/platform/assert.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { type SimProcess, SimWorld } from '../../lib/platform/sim/index.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import { type ConfState, type Entry, toLogIndex, toMemberId, toTerm } from '../../raft/index.ts'
import { MemoryBackendHost } from '../backend/memory/memory-backend.ts'
import type { Compare, TxnOperation } from '../client/store-client.ts'
import { utf8Bytes } from '../cluster.fixture.ts'
import { type CollectorState, GarbageCollector } from '../compaction/collector.ts'
import { showKeyValue } from '../mvcc/real.fixture.ts'
import { decodeKeyValue } from '../mvcc/record.ts'
import { encodeTxn } from '../txn/txn-codec.ts'
import { openStoreMachine } from './boot.ts'
import { type Command, encodeFrame } from './command.ts'
import type { StoreMachine } from './state-machine.ts'

export const fixtureConfState: ConfState = {
  voters: [toMemberId('00000000000000aa')],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

/** One member's state machine on a simulated machine. */
export class MachineFixture {
  readonly world: SimWorld
  readonly host: MemoryBackendHost
  process: SimProcess
  machine: StoreMachine | undefined
  #collector: GarbageCollector | undefined
  #startCount = 0

  constructor(seed: bigint, closeMs = 0) {
    this.world = new SimWorld(seed)
    this.process = this.world.startProcess({ name: 'life', machine: this.world.machine('m') })
    // Run the disk on a separate machine, so that its timers survive power loss.
    const disk = this.world.startProcess({ name: 'disk', machine: this.world.machine('disk') })
    this.host = new MemoryBackendHost({ clock: disk.platform.clock, closeMs })
  }

  async open(): Promise<StoreMachine> {
    const { disk } = this.process.platform
    disk.makeDirectory('/data')
    disk.syncDirectory('/')
    this.machine = await openStoreMachine(this.process.platform, { directory: '/data', host: this.host })
    this.#collector = new GarbageCollector(this.process.platform, {
      machine: this.machine,
      onRemoved: () => {},
    })
    return this.machine
  }

  /** Simulates power loss and reopens the state. */
  async crash(seed: number): Promise<StoreMachine> {
    this.world.cutPower(this.process.machine)
    this.host.crash(seededRandom(BigInt(seed)))
    return this.#live()
  }

  /** Simulates SIGKILL and reopens the state. */
  async kill(): Promise<StoreMachine> {
    this.world.kill(this.process)
    this.host.kill()
    return this.#live()
  }

  async #live(): Promise<StoreMachine> {
    this.#startCount += 1
    this.process = this.world.startProcess({
      name: `life ${this.#startCount}`,
      machine: this.world.machine('m'),
    })
    return this.open()
  }

  /** Runs the garbage collector for up to `unitsMax` records and blocks, or until it has to wait. */
  collect(unitsMax = Number.POSITIVE_INFINITY): CollectorState {
    const collector = defined(this.#collector, 'collector')
    let state: CollectorState = 'working'
    for (let units = 0; units < unitsMax && state === 'working'; units += 1) state = collector.step(0)
    return state
  }

  async checkpoint(machine: StoreMachine): Promise<Error | undefined> {
    let result: { readonly error: Error | undefined } | undefined
    machine.checkpoint((error) => {
      result = { error }
    })
    await this.world.runUntil(() => result !== undefined, 1000, 1)
    return result?.error
  }
}

export function entryOf(index: number, commands: readonly Command[]): Entry {
  const at = { index: toLogIndex(index), term: toTerm(1 + Math.floor(index / 10)) }
  if (commands.length === 0) return { ...at, kind: 'empty', data: new Uint8Array(0) }
  return { ...at, kind: 'normal', data: encodeFrame({ leaseClockMs: index * 100, commands }) }
}

export function apply(machine: StoreMachine, entries: readonly Entry[]): void {
  complete(
    machine.apply(
      entries.map((entry) => (entry.kind === 'empty' ? { entry, confState: fixtureConfState } : { entry })),
    ),
  )
}

const everything = { start: '', end: undefined }
const plain = { limit: 0, isKeysOnly: false, isCountOnly: false, skipsCount: false }

/** Returns all observable state as text. */
export function dumpState(machine: StoreMachine): string {
  const { mvcc, leases, members, index, term } = machine.state
  const lines = [`${index} ${term} ${mvcc.revision} ${mvcc.compactRevision} ${leases.clockMs}`]
  for (let revision = Math.max(1, mvcc.compactRevision); revision <= mvcc.revision; revision += 1) {
    const { records, count } = mvcc.range({ range: everything, revision, ...plain })
    lines.push(
      `${revision} (${count}): ${records.map((record) => showKeyValue(decodeKeyValue(record))).join('; ')}`,
    )
    if (revision <= mvcc.compactRevision) continue
    const changes = [...machine.changesAt(revision).changes]
    lines.push(
      changes.map(({ key, previous }) => `${key} after ${previous?.main}/${previous?.sub}`).join('; '),
    )
  }
  lines.push(JSON.stringify(leases.list()), JSON.stringify(members.list()))
  lines.push(['k1', 'k2', 'k3'].map((key) => mvcc.head(key).version).join())
  for (const lease of leases.list()) lines.push(`${lease.id}: ${mvcc.keysOfLease(lease.id).join()}`)
  return lines.join('\n')
}

export const txnOf = (success: readonly TxnOperation[], compare: readonly Compare[] = []): Command => ({
  kind: 'txn',
  request: encodeTxn({ compare, success, failure: [] }),
})
export const putOperation = (key: string, value: string) => ({
  type: 'put' as const,
  key: utf8Bytes(key),
  value: utf8Bytes(value),
})

export async function filled(
  seed: bigint,
): Promise<{ readonly fixture: MachineFixture; readonly machine: StoreMachine; readonly wal: Entry[] }> {
  const fixture = new MachineFixture(seed)
  const machine = await fixture.open()
  const wal: Entry[] = [entryOf(1, [])]
  for (let i = 2; i < 60; i += 1) {
    const puts = [0, 1].map((j) => ({
      type: 'put' as const,
      key: utf8Bytes(`k${(i + j) % 9}`),
      value: utf8Bytes(`v${i}`),
    }))
    wal.push(entryOf(i, [{ kind: 'txn', request: encodeTxn({ compare: [], success: puts, failure: [] }) }]))
  }
  wal.push(entryOf(60, [{ kind: 'lease-grant', id: '00000000000000ff', ttlMs: 5000 }]))
  wal.push(entryOf(61, [{ kind: 'compact', revision: 30 }]))
  apply(machine, wal)
  return { fixture, machine, wal }
}
