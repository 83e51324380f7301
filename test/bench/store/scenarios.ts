/**
 * The store benchmark's scenarios. Subjects alternate in each round, so background noise affects them
 * equally.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { type FaultAction, undoActions } from '../../../lib/faults/actions.ts'
import { waitForWrites, WriteProbe, writeTimeoutMs } from '../../../lib/faults/progress/write-probe.ts'
import { failoverStatsOf } from '../../../lib/faults/progress/write-record.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { cpuMicroseconds, pollUntil } from '../../../harness/real/children.ts'
import { memoryOf } from '../memory.ts'
import { closedLoop, type LoadResult, quantile } from './closed-loop.ts'
import { GrpcDriver } from './grpc-driver.ts'
import type { MeasuredCluster, BenchDriver, BenchSubject } from './subject.ts'

export const valueBytes = 1024
/** Puts and transactions write over this many keys. */
const writtenKeys = 10_000
/** Keys under `/bench/list/`, for the list and memory scenarios. */
export const listedKeys = 100_000
const listPrefix = '/bench/list/'
const fillKeysPerTxn = 100
const fillInFlight = 16

/** The pseudo-random number `n` below `max`: the same for all subjects. */
function scattered(n: number, max: number): number {
  return (Math.imul(n, 2_654_435_761) >>> 0) % max
}

/** Incompressible bytes, enough that values rarely overlap. */
const noise = noiseOf(4 * 1024 * 1024)

function noiseOf(length: number): Buffer {
  const bytes = Buffer.alloc(length)
  let state = 0x9e37_79b9
  for (let at = 0; at < length; at += 4) {
    // xorshift32 (Marsaglia, 2003)
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    bytes.writeInt32LE(state, at)
  }
  return bytes
}

/** Each put has a different value, so that no store benefits from repetition. */
function valueOf(n: number): Buffer {
  const at = scattered(n, noise.length - valueBytes)
  return noise.subarray(at, at + valueBytes)
}

export const writtenPrefix = '/bench/put/'
/** Precomputed, to keep the load generator cheap. */
const writtenKeyTexts = Array.from(
  { length: writtenKeys },
  (_, i) => `${writtenPrefix}${`${i}`.padStart(8, '0')}`,
)
export const writtenKey = (n: number): string => writtenKeyTexts[scattered(n, writtenKeys)] ?? ''
export const listedKey = (n: number): string => `${listPrefix}${`${n}`.padStart(8, '0')}`

/** Watchers of the one key that `watch` writes. */
const loadedWatchers = 100

/** Processes by name; the leader is `leader`, the others `follower 1`, `follower 2`. */
async function pidsOf(cluster: MeasuredCluster): Promise<ReadonlyMap<string, number>> {
  const leader = await cluster.leader()
  const followers = cluster.members.filter((member) => member !== leader)
  return new Map([
    ['leader', leader.pid],
    ...followers.map(({ pid }, i): [string, number] => [`follower ${i + 1}`, pid]),
  ])
}

export type LoadKind = 'put' | 'txn' | 'get' | 'serializable-get' | 'list-500' | 'list-1' | 'watch'

export interface BenchLoadOptions {
  readonly clients: number
  readonly seconds: number
}

/** Runs one closed-loop measurement. */
export async function loadSubject(
  subject: BenchSubject,
  kind: LoadKind,
  options: BenchLoadOptions,
): Promise<LoadResult> {
  const driver = await subject.connect()
  try {
    const request = await requestOf(driver, kind, options.clients)
    return await closedLoop({ ...options, request, pids: await pidsOf(subject.cluster) })
  } finally {
    await driver.close()
  }
}

async function requestOf(
  driver: BenchDriver,
  kind: LoadKind,
  clients: number,
): Promise<(n: number, client: number) => Promise<unknown>> {
  // Connect and find the leader before measuring.
  await driver.put(writtenKey(0), valueOf(0))
  switch (kind) {
    case 'put':
      return (n) => driver.put(writtenKey(n), valueOf(n))
    case 'txn': {
      // Each client updates a key of its own, as each object has one writer most of the time.
      const revisions = new Float64Array(clients)
      return async (n, client) => {
        revisions[client] = await driver.update(`/bench/txn/${client}`, valueOf(n), revisions[client] ?? 0)
      }
    }
    case 'get':
    case 'serializable-get':
      return (n) => driver.get(listedKey(scattered(n, listedKeys)), kind === 'serializable-get')
    case 'list-500':
      return (n) => mustList(driver, listedKey(scattered(n, listedKeys - 500)), 500)
    case 'list-1':
      return () => mustList(driver, listPrefix, 1)
    case 'watch': {
      const watching = Array.from({ length: loadedWatchers }, () => driver.watch('/bench/watched', () => {}))
      await Promise.all(watching)
      return () => driver.put('/bench/watched', valueOf(0))
    }
  }
}

async function mustList(driver: BenchDriver, from: string, limit: number): Promise<void> {
  const count = await driver.list(listPrefix, from, limit)
  if (count !== limit) throw new Error(`a list of ${limit} gave ${count} keys`)
}

/** Writes keys in large transactions. */
export async function fill(
  subject: BenchSubject,
  keyOf: (n: number) => string,
  count: number,
): Promise<void> {
  const driver = await subject.connect()
  let next = 0
  const one = async () => {
    while (next < count) {
      const first = next
      next += fillKeysPerTxn
      const puts = Array.from({ length: Math.min(fillKeysPerTxn, count - first) }, (_, i) => ({
        key: keyOf(first + i),
        value: valueOf(first + i),
      }))
      await withRetries(() => driver.putMany(puts))
    }
  }
  try {
    await Promise.all(Array.from({ length: fillInFlight }, () => one()))
  } finally {
    await driver.close()
  }
}

/** Retries when the store's queues are full. */
async function withRetries(work: () => Promise<void>): Promise<void> {
  for (let tries = 1; ; tries += 1) {
    try {
      await work()
      return
    } catch (error) {
      if (tries >= 50) throw error
      await delay(100)
    }
  }
}

/** Resident megabytes of each member. */
export function residentMb(cluster: MeasuredCluster): readonly number[] {
  return cluster.members.map(({ pid }) => Math.round(memoryOf(pid).rssMb))
}

export interface FanOut {
  readonly p50Ms: number
  readonly p99Ms: number
  /** The leader's CPU microseconds per event and watcher. */
  readonly leaderUs: number
}

const watchers = 1000
const fanOutEvents = 20

/** Measures the latency from a put to each of 1,000 watchers of its key. */
export async function fanOut(subject: BenchSubject): Promise<FanOut> {
  const writer = await subject.connect()
  const reader = await subject.connect()
  const leader = await subject.cluster.leader()
  const latencies: number[] = []
  let startMs = 0
  try {
    await writer.put('/bench/watched', valueOf(0))
    const onEvent = () => latencies.push(performance.now() - startMs)
    await Promise.all(Array.from({ length: watchers }, () => reader.watch('/bench/watched', onEvent)))
    const before = cpuMicroseconds(leader.pid)
    for (let event = 1; event <= fanOutEvents; event += 1) {
      startMs = performance.now()
      await writer.put('/bench/watched', valueOf(0))
      const seen = event * watchers
      await pollUntil(`event ${event} at ${watchers} watchers`, async () => latencies.length >= seen, {
        everyMs: 5,
      })
    }
    const leaderUs = (cpuMicroseconds(leader.pid) - before) / (fanOutEvents * watchers)
    const sorted = Float64Array.from(latencies).sort()
    return { p50Ms: quantile(sorted, 0.5), p99Ms: quantile(sorted, 0.99), leaderUs }
  } finally {
    await Promise.all([writer.close(), reader.close()])
  }
}

/** Injects a fault into the leader of one writing client. Returns the milliseconds until writes resumed. */
export async function failover(subject: BenchSubject, action: FaultAction): Promise<number> {
  const { cluster } = subject
  const leader = await cluster.leader()
  const driver = await subject.connect()
  const clock = createNodeClock()
  const probe = new WriteProbe(clock, { inFlightMax: 1, backoffAfter: 1 }, (n) => {
    const put = driver.put(writtenKey(n), valueOf(n))
    // The native client fails over by itself.
    return driver instanceof GrpcDriver ? driver.orNext(put) : put
  })
  const requireWrites = async (sinceMs: number): Promise<void> => {
    if (!(await waitForWrites(clock, [probe], sinceMs, writeTimeoutMs))) throw new Error('writes are failing')
  }
  try {
    probe.start()
    await requireWrites(clock.monotonicMs())
    const faultMs = clock.monotonicMs()
    await cluster.act(action, leader.name)
    await requireWrites(clock.monotonicMs())
    return defined(failoverStatsOf(probe.records(), faultMs).failoverMs, 'a failover')
  } finally {
    await Promise.all([probe.finish(0), driver.close(), cluster.act(undoActions[action], leader.name)])
    await pollUntil(`${leader.name} is back`, () => cluster.isServing(leader))
    await delay(1500)
  }
}

/** Kills a follower and starts it again: milliseconds until it serves serializable reads. */
export async function restartMs(cluster: MeasuredCluster): Promise<number> {
  const leader = await cluster.leader()
  const follower = cluster.members.find((member) => member !== leader)
  if (follower === undefined) throw new Error('a cluster of one has no follower')
  await cluster.act('kill', follower.name)
  const startMs = performance.now()
  await cluster.act('start', follower.name)
  await pollUntil(`${follower.name} serves`, () => cluster.isServing(follower), {
    timeoutMs: 300_000,
    everyMs: 10,
  })
  return performance.now() - startMs
}
