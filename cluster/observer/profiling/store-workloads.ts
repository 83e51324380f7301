/** The built-in loads for a store member. They use only keys below a prefix of their own. */
import { prefixEnd, type StoreClient } from '../../../store/client/index.ts'
import { loadTimeoutMs as timeoutMs } from './load-api.ts'
import type { ProfileWorkload } from './load.ts'

export const storeScenarios = [
  'put',
  'txn',
  'get',
  'serializable-get',
  'list-500',
  'list-1',
  'watch',
] as const
export type StoreLoadName = (typeof storeScenarios)[number]

const keyCount = 1_000
const keysPerTxn = 100
const valueBytes = 256
const watchCount = 100

/** Closing the workload closes `store`. */
export async function openStoreWorkload(
  store: StoreClient,
  id: string,
  scenario: StoreLoadName,
): Promise<ProfileWorkload> {
  const prefix = Buffer.from(`/skedia/profile/${id}/`)
  const all = { key: prefix, rangeEnd: prefixEnd(prefix) }
  const value = new Uint8Array(valueBytes)
  const keyOf = (sequence: number) => Buffer.from(`/skedia/profile/${id}/${sequence % keyCount}`)
  const putOf = (sequence: number) => ({ type: 'put' as const, key: keyOf(sequence), value })
  const put = (...sequences: readonly number[]) =>
    store.txn({ compare: [], success: sequences.map(putOf), failure: [] }, { timeoutMs })
  const read: StoreClient['range'] = (request) => store.range(request, { timeoutMs })
  const update = (sequence: number) => {
    const exists = { key: keyOf(sequence), target: 'mod', operator: '>', value: 0 } as const
    return store.txn({ compare: [exists], success: [putOf(sequence)], failure: [] }, { timeoutMs })
  }
  const loads: Readonly<Record<StoreLoadName, readonly [string, ProfileWorkload['run']]>> = {
    put: [`putting ${valueBytes}-byte values`, put],
    txn: ['comparing and updating keys', update],
    get: ['reading keys', (sequence) => read({ key: keyOf(sequence) })],
    'serializable-get': [
      'reading keys without a quorum',
      (sequence) => read({ key: keyOf(sequence), serializable: true }),
    ],
    'list-500': ['listing 500 keys', () => read({ ...all, limit: 500 })],
    'list-1': ['listing one key', () => read({ ...all, limit: 1 })],
    watch: [`putting values under ${watchCount} watches`, put],
  }
  for (let first = 0; scenario !== 'put' && first < keyCount; first += keysPerTxn)
    await put(...Array.from({ length: keysPerTxn }, (_, at) => first + at))
  const watches = Array.from({ length: scenario === 'watch' ? watchCount : 0 }, () => store.watch(all))
  const drained = Promise.allSettled(
    watches.map(async (watch) => {
      while (await watch.read());
    }),
  )
  const [description, run] = loads[scenario]
  return {
    description,
    run,
    close: async () => {
      for (const watch of watches) watch.cancel()
      await drained
      await store
        .txn({ compare: [], success: [{ type: 'delete', ...all }], failure: [] }, { timeoutMs })
        .finally(() => store.close())
    },
  }
}
