/**
 * The requests that workload clients send. Every value is written once per run, so it identifies its writer.
 * Each kind of traffic has its own keys: `r/` registers, `a/` append-only lists, `l/` leased keys.
 */
import { pick, type Random } from '../../lib/platform/random.ts'
import {
  type KeyEntry,
  type Get,
  type TransactionGuard,
  type KeySelector,
  type HistoryOutcome,
  type Put,
  type HistoryRequest,
  type TransactionStep,
  steps,
} from './history.ts'

export const trafficKinds = ['registers', 'transactions', 'appends', 'past', 'leases', 'watches'] as const
export type TrafficKind = (typeof trafficKinds)[number]

export const registerKeys: KeySelector = { key: 'r/', isPrefix: true }
export const listKeys: KeySelector = { key: 'a/', isPrefix: true }
export const leasedKeys: KeySelector = { key: 'l/', isPrefix: true }
export const allKeys: KeySelector = { key: '', isPrefix: true }

/** The interface of one client. */
export interface TrafficClient {
  readonly random: Random
  send(request: HistoryRequest): Promise<HistoryOutcome>
  /** Replaces the client's watch. */
  watch(keys: KeySelector, startRevision: number): void
  /** An increasing number that is unique in this run. */
  serial(): number
  /** A recent revision, or one near the compact revision. */
  pastRevision(): number
}

const registerCount = 6
/** Clients move on to a new list after this many serial numbers, which bounds the length of a list. */
const serialsPerList = 40
const listsInUse = 3

/** Each kind of traffic and its weight. */
export const traffic: Readonly<
  Record<TrafficKind, { readonly weight: number; readonly turn: (actor: TrafficClient) => unknown }>
> = {
  registers: { weight: 16, turn: useRegister },
  transactions: { weight: 4, turn: transact },
  appends: { weight: 4, turn: append },
  past: { weight: 3, turn: readPast },
  leases: { weight: 1, turn: useLease },
  watches: { weight: 2, turn: watch },
}

const get = (key: string): Get => ({ type: 'get', key })
const put = (actor: TrafficClient, key: string): Put => ({ type: 'put', key, value: `v${actor.serial()}` })
const register = (index: number): string => `${registerKeys.key}${index % registerCount}`
const unchanged = (key: string, entry: KeyEntry | undefined): TransactionGuard => ({
  key,
  modRevision: entry?.modRevision ?? 0,
})

function someKeys({ random }: TrafficClient): KeySelector {
  return pick(random, [registerKeys, { key: register(random.int(registerCount)) }])
}

function useRegister(actor: TrafficClient): Promise<unknown> {
  const key = register(actor.random.int(registerCount))
  const draw = actor.random.int(16)
  if (draw < 7) return actor.send(steps(get(key)))
  if (draw < 12) return actor.send(steps({ ...put(actor, key), isBlind: draw < 10 }))
  if (draw < 13) return actor.send(steps({ type: 'delete', key }))
  return compareAndSwap(actor, key)
}

/** Creates, updates and deletes as the apiserver does. */
async function compareAndSwap(actor: TrafficClient, key: string): Promise<void> {
  const read = await actor.send(steps(get(key)))
  if (read.type !== 'ok') return
  const entry = read.results[0]?.[0]
  const guard = entry && actor.random.int(4) === 0 ? { key, value: entry.value } : unchanged(key, entry)
  const write: TransactionStep =
    actor.random.int(6) === 0 ? { type: 'delete', key } : { ...put(actor, key), isBlind: true }
  await actor.send({ type: 'txn', guards: [guard], success: [write], failure: [get(key)] })
}

async function transact(actor: TrafficClient): Promise<void> {
  const { random } = actor
  const list: Get = { type: 'get', ...registerKeys }
  const read = await actor.send(steps({ ...list, limit: pick(random, [0, 0, 3]) }))
  if (read.type !== 'ok') return
  const first = random.int(registerCount)
  const keys = [first, first + 1, first + 3].map(register)
  const guards = keys.slice(random.int(4)).map((key) =>
    unchanged(
      key,
      read.results[0]?.find((entry) => entry.key === key),
    ),
  )
  const writes: readonly TransactionStep[] =
    random.int(12) === 0
      ? [{ type: 'delete', ...registerKeys }]
      : keys.map((key) => (random.int(4) === 0 ? { type: 'delete', key } : put(actor, key)))
  await actor.send({ type: 'txn', guards, success: [...writes, list], failure: [list] })
}

/**
 * Appends one element to one or two lists, by compare-and-swap, and reads the others in the same transaction.
 */
async function append(actor: TrafficClient): Promise<void> {
  const element = actor.serial()
  const oldest = Math.floor(element / serialsPerList)
  const shift = actor.random.int(listsInUse)
  const keys = Array.from(
    { length: listsInUse },
    (_, index) => `${listKeys.key}${oldest + ((index + shift) % listsInUse)}`,
  )
  const written = keys.slice(0, 1 + actor.random.int(2))
  const read = await actor.send(steps(...written.map(get)))
  if (read.type !== 'ok') return
  const puts = written.map((key, index): Put => {
    const entry = read.results[index]?.[0]
    return { type: 'put', key, value: entry ? `${entry.value},${element}` : `${element}` }
  })
  await actor.send({
    type: 'txn',
    guards: written.map((key, index) => unchanged(key, read.results[index]?.[0])),
    success: [...puts, ...keys.slice(written.length).map(get)],
    failure: keys.map(get),
  })
}

/** Replaces the client's watch. The new watch sometimes starts at a future revision. */
function watch(actor: TrafficClient): void {
  actor.watch(someKeys(actor), actor.pastRevision() + pick(actor.random, [0, 0, 0, 30]))
}

function readPast(actor: TrafficClient): Promise<unknown> {
  const revision = actor.random.int(3) === 0 ? undefined : actor.pastRevision()
  return actor.send({ type: 'local-read', get: { type: 'get', ...someKeys(actor) }, revision })
}

/** Attaches two keys to a new lease. One may be detached again; the lease is revoked or left to expire. */
async function useLease(actor: TrafficClient): Promise<void> {
  const granted = await actor.send({ type: 'grant', ttlSeconds: 2 })
  if (granted.type !== 'ok' || granted.lease === undefined) return
  const { lease } = granted
  const key = `${leasedKeys.key}${actor.serial()}/`
  const attach = (name: string): Put => ({ ...put(actor, key + name), lease })
  await actor.send(steps(attach('a'), attach('b')))
  if (actor.random.int(4) === 0) await actor.send(steps(put(actor, `${key}b`)))
  if (actor.random.int(2) === 0) return
  await actor.send({ type: 'revoke', lease })
  await actor.send(steps(actor.random.int(2) === 0 ? attach('c') : { type: 'get', key, isPrefix: true }))
}
