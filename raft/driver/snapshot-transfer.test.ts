/** Tests the snapshot sender and receiver over connections that the test can tamper with. */
import t from 'tap'
import { silentLog } from '../../lib/platform/log.ts'
import type { FrameConnection } from '../../lib/platform/network.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { SnapshotMeta, SnapshotReader } from '../state-machine.ts'
import { toLogIndex, toMemberId, toTerm } from '../types.ts'
import { initialConfState } from '../conf-change.ts'
import { SnapshotReceiver } from './snapshot-receiver.ts'
import { SnapshotSender } from './snapshot-sender.ts'

const leader = toMemberId('1')
const follower = toMemberId('2')
const confState = initialConfState([leader, follower])
const meta: SnapshotMeta = { index: toLogIndex(9), term: toTerm(2), confState }

type Tamper = (frame: Uint8Array) => Uint8Array | undefined

/** Two ends of one connection; frames arrive one event later. */
class Wire {
  readonly world: SimWorld
  readonly sender: FrameConnection
  readonly receiver: FrameConnection
  isClosed = false

  constructor(world: SimWorld, tamper: Tamper) {
    this.world = world
    this.sender = this.#end(() => this.receiver, tamper)
    this.receiver = this.#end(
      () => this.sender,
      (frame) => frame,
    )
  }

  #end(other: () => FrameConnection, tamper: Tamper): FrameConnection {
    return {
      peer: undefined,
      remote: { host: 'x', port: 1 },
      onFrame: () => {},
      onClose: () => {},
      send: (frame) => {
        const bytes = this.isClosed ? undefined : tamper(frame.slice())
        if (bytes) this.#later(() => other().onFrame(bytes))
      },
      bufferedBytes: () => 0,
      close: () => {
        if (this.isClosed) return
        this.isClosed = true
        this.#later(() => other().onClose('closed'))
      },
    }
  }

  #later(run: () => void): void {
    this.world.loop.schedule({ delayUs: 100, label: 'wire', owner: undefined, run })
  }
}

class Fixture {
  readonly world = new SimWorld(1n)
  readonly received: number[] = []
  readonly outcomes: boolean[] = []
  readonly completed: SnapshotMeta[] = []
  aborted = 0
  isWanted = true
  /** Whether the core installs a complete snapshot. */
  isInstalled = true
  installMs = 10
  readonly bytesPerSecond: number
  /** The current connection. */
  wire: Wire | undefined
  dials = 0
  readonly receiver: SnapshotReceiver
  readonly sender: SnapshotSender

  constructor(tamper: Tamper = (frame) => frame, bytesPerSecond = 1_000_000_000) {
    this.bytesPerSecond = bytesPerSecond
    const { clock } = this.world.startProcess({ name: 'm', machine: this.world.machine('m') }).platform
    this.receiver = new SnapshotReceiver({
      clock,
      log: silentLog,
      wants: () => this.isWanted,
      beginInstall: () => ({
        write: (chunk) => {
          this.received.push(...chunk)
        },
        finish: () => {},
        abort: () => {
          this.aborted += 1
        },
      }),
      onComplete: ({ meta: complete }) => {
        this.completed.push(complete)
        if (!this.isInstalled) return
        this.receiver.takeComplete(complete)
        clock.setTimer(this.installMs, () => this.receiver.concluded(undefined))
      },
    })
    this.sender = new SnapshotSender({
      clock,
      log: silentLog,
      tasks: new TaskGroup((error) => this.world.violate(error.message)),
      random: seededRandom(1n),
      chunkBytes: 4,
      bytesPerSecond: this.bytesPerSecond,
      dial: () => {
        const wire = new Wire(this.world, tamper)
        this.wire = wire
        this.dials += 1
        this.receiver.accept(leader, wire.receiver)
        return Promise.resolve(wire.sender)
      },
      onEnd: (_to, isOk) => this.outcomes.push(isOk),
    })
  }

  async stream(sizeBytes: number, forMs = 100): Promise<void> {
    this.sender.begin({ to: follower, term: toTerm(3), confState, reader: readerOf(sizeBytes) })
    await this.world.run(forMs)
  }
}

function readerOf(sizeBytes: number): SnapshotReader {
  let at = 0
  return {
    meta,
    read: (bytesMax) => {
      const length = Math.min(bytesMax, sizeBytes - at)
      if (length === 0) return undefined
      at += length
      return Uint8Array.from({ length }, (_, i) => (at - length + i) & 0xff)
    },
    close: () => {},
  }
}

void t.test(
  'a snapshot arrives complete and in order, and the sender is notified of the install',
  async (t) => {
    const fixture = new Fixture()
    await fixture.stream(101)
    t.same(
      fixture.received,
      Array.from({ length: 101 }, (_, i) => i),
    )
    t.match(fixture.completed, [meta])
    t.same(fixture.outcomes, [true])
  },
)

void t.test('an empty snapshot is transferred', async (t) => {
  const fixture = new Fixture()
  await fixture.stream(0)
  t.same([fixture.outcomes, fixture.received], [[true], []])
})

void t.test('a flipped bit in any frame ends the stream, and nothing corrupt is installed', async (t) => {
  for (let target = 0; target < 6; target += 1) {
    let count = 0
    const fixture = new Fixture((frame) => {
      // The first frame ends with the stream id, where any value is valid, so corrupt an earlier byte.
      const at = target === 0 ? 3 : frame.length - 2
      if (count++ === target) frame[at] = (frame[at] ?? 0) ^ 4
      return frame
    })
    await fixture.stream(16)
    t.same(fixture.outcomes, [false], `frame ${target}`)
    t.equal(fixture.completed.length, 0)
  }
})

void t.test('a lost chunk is detected when the next one arrives', async (t) => {
  let count = 0
  const fixture = new Fixture((frame) => (count++ === 2 ? undefined : frame))
  await fixture.stream(16)
  t.same([fixture.outcomes, fixture.aborted], [[false], 1])
})

void t.test('the sender keeps waiting during a long install', async (t) => {
  const fixture = new Fixture()
  fixture.installMs = 20_000
  await fixture.stream(16, 19_000)
  t.same(fixture.outcomes, [])
  await fixture.world.run(2000)
  t.same(fixture.outcomes, [true])
})

void t.test('sender and receiver both give up on an unresponsive peer', async (t) => {
  let count = 0
  const fixture = new Fixture((frame) => (count++ < 3 ? frame : undefined))
  await fixture.stream(100, 2500)
  t.same([fixture.outcomes, fixture.dials], [[], 1])
  await fixture.world.run(1500)
  t.same(
    [fixture.outcomes, fixture.dials, fixture.aborted],
    [[], 2, 0],
    'received chunks are kept for a while',
  )
  await fixture.world.run(20_000)
  t.same([fixture.outcomes, fixture.dials, fixture.aborted], [[false], 6, 1])
})

void t.test('a stream resumes on a new connection from the first missing chunk', async (t) => {
  for (let breakAt = 0; breakAt < 30; breakAt += 1) {
    let count = 0
    const fixture: Fixture = new Fixture((frame) => {
      count += 1
      // Break the connection at this frame, losing it and all later frames.
      if (count === breakAt) fixture.wire?.sender.close()
      if (count === breakAt + 7) fixture.wire?.receiver.close()
      return frame
    })
    await fixture.stream(101, 20_000)
    t.same(
      fixture.received,
      Array.from({ length: 101 }, (_, i) => i),
      `break at frame ${breakAt}`,
    )
    t.same([fixture.outcomes, fixture.completed.length, fixture.aborted], [[true], 1, 0])
  }
})

void t.test('resuming an unknown stream is refused, and the transfer restarts', async (t) => {
  let count = 0
  const fixture: Fixture = new Fixture((frame) => {
    count += 1
    if (count === 15) {
      fixture.wire?.sender.close()
      fixture.receiver.close()
    }
    return frame
  })
  await fixture.stream(101, 20_000)
  t.same([fixture.outcomes, fixture.completed.length], [[false], 0])
  fixture.received.length = 0
  await fixture.stream(101, 3000)
  t.same([fixture.outcomes, fixture.received.length], [[false, true], 101])
})

void t.test('concurrent streams share the rate limit', async (t) => {
  const fixture = new Fixture((frame) => frame, 1000)
  const startMs = fixture.world.nowMs
  await fixture.stream(4000, 3900)
  t.same(fixture.outcomes, [])
  await fixture.world.runUntil(() => fixture.outcomes.length > 0, 1000)
  t.ok(
    fixture.world.nowMs - startMs < 4200,
    `${fixture.world.nowMs - startMs} ms for 4000 bytes at 1000 a second`,
  )
  t.same([fixture.outcomes, fixture.received.length], [[true], 4000])
})

void t.test('an unwanted snapshot and a second concurrent stream are refused', async (t) => {
  const fixture = new Fixture()
  fixture.isWanted = false
  await fixture.stream(16)
  t.same(fixture.outcomes, [false])
  fixture.isWanted = true
  fixture.installMs = 1000
  await fixture.stream(16)
  t.equal(fixture.sender.mayBegin(follower), false)
  t.equal(fixture.sender.oldestIndex(), 9)
  const wire = new Wire(fixture.world, (frame) => frame)
  fixture.receiver.accept(leader, wire.receiver)
  await fixture.world.run(2000)
  t.same(fixture.outcomes, [false, true])
  t.equal(fixture.sender.mayBegin(follower), true)
})

void t.test('a snapshot that the core no longer needs is discarded and counts as delivered', async (t) => {
  const fixture = new Fixture()
  fixture.isInstalled = false
  await fixture.stream(16)
  t.same([fixture.outcomes, fixture.aborted], [[true], 1])
})
