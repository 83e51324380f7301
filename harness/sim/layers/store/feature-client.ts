/**
 * Uses the request options that the recorded workload leaves out, through both client protocols: nested
 * transactions, all compares, sorting, filters, paging and filtered watches. Each response is checked against
 * the model, starting from a read of the revision before it. Such a check needs no state, so unknown outcomes
 * and concurrent clients do not matter.
 */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import {
  type StoreClient,
  StoreError,
  type TxnRequest,
  type TxnResponse,
} from '../../../../store/client/index.ts'
import {
  bytesOf,
  everyOperation,
  executeModelTxn,
  type LiveKeys,
  keysInSpan,
  refusalsOf,
  binaryTextOf,
} from '../../../../store/model/key-space.ts'
import { drawRange, drawTxn, type RequestContext } from '../machine/requests.ts'
import { showEvent, showKeyValues, showRequest, showResponse } from '../../../../store/model/text.ts'
import type { Simulation } from '../../run/simulation.ts'

const prefix = '/features/'
const allKeys = { key: bytesOf(prefix), rangeEnd: bytesOf('/features0') }
const options = { timeoutMs: 500 }
const pauseMs = 60

export class FeatureClient {
  readonly #simulation: Simulation
  readonly #client: StoreClient
  readonly #random: Random
  #keys: LiveKeys = new Map()
  #revision = 1

  constructor(simulation: Simulation, client: StoreClient, random: Random) {
    this.#simulation = simulation
    this.#client = client
    this.#random = random
  }

  async run(untilMs: number): Promise<void> {
    while (this.#simulation.world.nowMs < untilMs) {
      await this.#turn().catch((error: unknown) => {
        if (!(error instanceof StoreError)) throw error
      })
      await this.#simulation.sleep(2 * pauseMs * this.#random.float())
    }
  }

  async #turn(): Promise<void> {
    const random = this.#random
    const drawRevision = (): number => Math.max(1, this.#revision - random.int(5))
    const context: RequestContext = {
      random,
      prefix,
      keyCount: 8,
      keys: this.#keys,
      leases: [],
      drawRevision,
    }
    if (random.int(3) > 0) {
      const request = drawTxn(context, random.int(6) === 0)
      return this.#check(request, await this.#client.txn(request, options))
    }
    const range = drawRange(context)
    const read = await this.#client.range(range, options)
    const response = {
      revision: read.revision,
      succeeded: true,
      results: [{ type: 'range' as const, ...read }],
    }
    return this.#check({ compare: [], success: [{ type: 'range', ...range }], failure: [] }, response)
  }

  async #check(request: TxnRequest, response: TxnResponse): Promise<void> {
    const revision = response.revision - Number(hasWritten(response))
    const named = everyOperation(request).flatMap((each) => (each.type === 'range' && each.revision) || [])
    const states = new Map<number, LiveKeys>()
    for (const each of new Set([revision, response.revision, ...named])) {
      const { kvs } = await this.#client.range({ ...allKeys, revision: each }, options)
      states.set(each, new Map(kvs.map((kv) => [binaryTextOf(kv.key), kv])))
    }
    const keysAt = (at: number): LiveKeys => states.get(at) ?? new Map()
    const space = { revision, compactRevision: 0, keysAt, hasLease: () => false }
    const refusals = refusalsOf(space, request)
    if (refusals.length > 0) return this.#compare(request, showResponse(response), refusals.join(' or '))
    const effect = executeModelTxn(space, request)
    const show = (shown: TxnResponse, keys: LiveKeys): string =>
      `${showResponse(shown)}, leaving ${showKeyValues(keysInSpan(keys, allKeys))}`
    this.#compare(request, show(response, keysAt(response.revision)), show(effect.response, effect.keys))
    this.#keys = effect.keys
    this.#revision = response.revision
    const filter = pick(this.#random, ['put', 'delete', undefined, undefined] as const)
    const expected = effect.events
      .filter(({ type }) => type === filter)
      .map((event) => showEvent({ ...event, prevKv: undefined }))
    // Skip a transaction that changes a key twice. At the compact revision, a watch omits the earlier change.
    const isDistinct =
      new Set(effect.events.map(({ kv }) => binaryTextOf(kv.key))).size === effect.events.length
    if (expected.length > 0 && isDistinct)
      await this.#checkWatch(filter === 'put' ? { noDelete: true } : { noPut: true }, expected)
  }

  async #checkWatch(
    filter: { noPut: true } | { noDelete: true },
    expected: readonly string[],
  ): Promise<void> {
    const request = { ...allKeys, ...filter, startRevision: this.#revision }
    const watch = this.#client.watch(request)
    const deadline = this.#simulation.outside.clock.setTimer(options.timeoutMs, () => watch.cancel())
    try {
      const batch = await watch.read()
      const found = batch?.events.filter(({ kv }) => kv.modRevision <= request.startRevision).map(showEvent)
      if (batch && batch.revision >= request.startRevision)
        this.#compare(request, String(found), String(expected))
    } finally {
      deadline.cancel()
      watch.cancel()
    }
  }

  #compare(request: unknown, found: string, expected: string): void {
    if (found !== expected)
      this.#simulation.violate(
        'model',
        `${showRequest(request)} returned\n      ${found}\n    instead of\n      ${expected}`,
      )
  }
}

function hasWritten({ results }: Pick<TxnResponse, 'results'>): boolean {
  return results.some((result) =>
    result.type === 'txn'
      ? hasWritten(result)
      : result.type === 'put' || (result.type === 'delete' && result.deleted > 0),
  )
}
