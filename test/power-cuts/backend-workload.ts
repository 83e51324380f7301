/**
 * The LevelDB backend alone, with generated batches, checkpoints, compactions and reopenings that overlap.
 * The check is the contract that the memory backend simulates: all batches before a checkpoint survive, and
 * each later one survives completely or not at all.
 */
import { promisify } from 'node:util'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { pick, seededRandom } from '../../lib/platform/random.ts'
import type { Backend, BackendWrite } from '../../store/backend/backend.ts'
import { createLevelHost } from '../../store/backend/level/level-backend.ts'
import { fromKeyText, toKeyText } from '../../store/mvcc/key.ts'
import { lastReport, type PowerCutWorkload } from './workload.ts'

const batchCount = 150
const everything = { start: Uint8Array.of(1), end: Uint8Array.of(0xff) }

export const backendWorkload: PowerCutWorkload = {
  run: async (directory, seed, report) => {
    const random = seededRandom(seed).fork('steps')
    let backend = await open(directory)
    let checkpoint: Promise<void> | undefined
    let compaction: Promise<void> | undefined
    for (const [index, batch] of batchesOf(seed).entries()) {
      backend.write(batch)
      const step = random.int(40)
      if (step < 4) {
        checkpoint ??= promisify(backend.checkpoint.bind(backend))().then(() => {
          report(`durable ${index + 1}`)
          checkpoint = undefined
        })
      } else if (step === 4) {
        compaction ??= promisify(backend.compactRange.bind(backend))(everything).then(() => {
          compaction = undefined
        })
      } else if (step === 5) {
        await Promise.all([checkpoint, compaction])
        await backend.close()
        backend = await open(directory)
      } else if (step < 20) {
        await sleep(createNodeClock(), random.int(20))
      }
    }
    await Promise.all([checkpoint, compaction])
    await backend.close()
  },

  check: async (directory, seed, reported) => {
    const [durableCount = 0] = lastReport(reported, 'durable')
    const backend = await open(directory)
    const found = new Map<string, Uint8Array>()
    try {
      for await (const entries of backend.scan(everything))
        for (const [key, value] of entries) found.set(toKeyText(key), value)
    } finally {
      await backend.close()
    }
    const expected = new Map<string, Uint8Array | undefined>()
    for (const [index, batch] of batchesOf(seed).entries())
      if (index < durableCount || found.has(`batch ${index}`))
        for (const { key, value } of batch) expected.set(toKeyText(key), value)
    const wrong = [...expected.keys(), ...found.keys()].find((key) => {
      const one = expected.get(key)
      const other = found.get(key)
      return one && other ? Buffer.compare(one, other) !== 0 : one !== other
    })
    return wrong && `"${wrong}" is wrong after a checkpoint of ${durableCount} batches`
  },
}

function open(directory: string): Promise<Backend> {
  const onFailure = (error: Error): never => {
    throw error
  }
  return createLevelHost({ directory, clock: createNodeClock() }).open('db-1', { onFailure })
}

/**
 * Each batch writes a key of its own, which shows whether the batch survived. Some batches are large enough
 * to fill a memtable.
 */
function batchesOf(seed: bigint): readonly (readonly BackendWrite[])[] {
  const random = seededRandom(seed).fork('batches')
  return Array.from({ length: batchCount }, (_, index) => {
    const isLarge = index >= 100 && index < 108
    const shared = Array.from({ length: 1 + random.int(3) }, () => {
      const sizeBytes = isLarge ? 400_000 : pick(random, [0, 0, 10, 600, 5000])
      const value = sizeBytes === 0 ? undefined : new Uint8Array(sizeBytes).fill(index)
      return { key: fromKeyText(`shared ${random.int(12)}`), value }
    })
    return [{ key: fromKeyText(`batch ${index}`), value: Uint8Array.of(1) }, ...shared]
  })
}
