/** Reads and replaces the objects in a running store. */
import type { Platform } from '../../../lib/platform/platform.ts'
import { uuid } from '../../../lib/platform/random.ts'
import { completeInTurns } from '../../../lib/platform/async/slices.ts'
import { prefixEnd, type StoreClient } from '../../../store/client/index.ts'
import type { KeyValues } from '../../../store/index.ts'
import { planRewind, type RewindWrite } from './rewind-plan.ts'

const registry = Buffer.from('/registry/')
const pageKeys = 2000
const writesInFlightMax = 200

/** All keys of the API at one revision. @throws StoreError */
export async function readObjects(store: StoreClient): Promise<KeyValues> {
  const values = new Map<string, Uint8Array>()
  for (let key: Uint8Array = registry, revision = 0; ;) {
    const page = await store.range({ key, rangeEnd: prefixEnd(registry), limit: pageKeys, revision })
    for (const kv of page.kvs) values.set(Buffer.from(kv.key).toString(), kv.value)
    const last = page.kvs.at(-1)
    if (!page.more || last === undefined) return values
    key = Buffer.concat([last.key, Uint8Array.of(0)])
    revision ||= page.revision
  }
}

/**
 * Returns the store's objects to those of a backup, and is safe to repeat. The controllers and schedulers
 * must be stopped, because they would act on a mixture of both states. A second pass removes whatever their
 * last requests wrote during the first.
 * @throws StoreError
 */
export async function rewind(
  { clock, random }: Pick<Platform, 'clock' | 'random'>,
  store: StoreClient,
  saved: KeyValues,
): Promise<void> {
  for (let pass = 0; pass < 2; pass += 1) {
    const plan = planRewind(await readObjects(store), saved, () => uuid(random))
    for (const round of await completeInTurns(clock, plan)) await writeAll(store, round)
  }
}

/** Each write has its own revision, because a Kubernetes watch can resume only between revisions. */
export async function writeAll(store: StoreClient, writes: readonly RewindWrite[]): Promise<void> {
  const send = ({ key, value }: RewindWrite) => {
    const operation = value ? ({ type: 'put', value } as const) : ({ type: 'delete' } as const)
    return store.txn({ compare: [], success: [{ ...operation, key: Buffer.from(key) }], failure: [] })
  }
  for (let at = 0; at < writes.length; at += writesInFlightMax)
    await Promise.all(writes.slice(at, at + writesInFlightMax).map(send))
}
