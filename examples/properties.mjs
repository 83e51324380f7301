// A custom property of the store, checked in virtual time: node examples/properties.mjs
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { faults, linearizable, simulate, StoreError } from 'skedia/testing'

const key = Buffer.from('/mine/counter')

/** Writes one key 20 times. Its version counts how many of the writes were applied. */
async function task({ store, sleep }) {
  let acknowledged = 0
  for (let turn = 0; turn < 20; turn += 1) {
    try {
      await store.txn({ compare: [], success: [{ type: 'put', key, value: key }], failure: [] })
      acknowledged += 1
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
    }
    await sleep(100)
  }
  const { kvs } = await store.range({ key }, { timeoutMs: 30_000 })
  assert.ok(kvs[0].version >= acknowledged && kvs[0].version <= 20)
}

await fc.assert(
  fc.property(faults({ kinds: ['power-cut', 'partition', 'pause'] }), async (schedule) => {
    linearizable(await simulate(schedule, { task }), { onInconclusive: 'fail' })
  }),
  { numRuns: 2, seed: 1 },
)
console.log('held')
