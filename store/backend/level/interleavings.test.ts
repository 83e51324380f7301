/**
 * Gives the LevelDB backend and the memory backend, which stands in for it in the simulation, the same
 * generated operations. Writes, checkpoints and compactions stay in flight across the later operations.
 */
import { deepStrictEqual } from 'node:assert'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import * as fc from 'fast-check'
import t from 'tap'
import { unreachable } from '../../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { runs } from '../../../lib/platform/testing/runs.ts'
import type { Backend, BackendHost, BackendSnapshot } from '../backend.ts'
import { MemoryBackendHost } from '../memory/memory-backend.ts'
import { createLevelHost } from './level-backend.ts'

t.setTimeout(600_000)

const keys = [[1], [1, 0], [2], [0x7f], [0x80, 1], [0xfe]].map((bytes) => Uint8Array.from(bytes))
const key = fc.constantFrom(...keys)
/** Two of the largest values make a batch so large that it is submitted to LevelDB at once. */
const value = fc.tuple(fc.constantFrom(1, 1, 1, 20, 300_000), fc.nat(255))
const write = fc.record({ key, value: fc.option(value, { nil: undefined, freq: 3 }) })
const range = fc.record({ start: key, end: fc.oneof(key, fc.constant(Uint8Array.of(0xff))) })
const plain = fc.constantFrom('read', 'read', 'snapshot', 'checkpoint', 'yield', 'yield', 'wait', 'reopen')
const operation = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({ type: fc.constant('write'), batch: fc.array(write, { maxLength: 3 }) }),
  },
  { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('scan', 'compact'), range }) },
  { weight: 7, arbitrary: fc.record({ type: plain }) },
)
type Operation = typeof operation extends fc.Arbitrary<infer T> ? T : never

const realClock = createNodeClock()
/**
 * Shortens the time for which batches are gathered, so that in a short run some of those waits end and others
 * do not.
 */
const clock: Clock = {
  ...realClock,
  setTimer: (delayMs, callback) => realClock.setTimer(delayMs / 25, callback),
}

function show(bytes: Uint8Array | undefined): string {
  return bytes ? `${bytes.length} × ${bytes[0]}` : 'absent'
}

/** Returns everything that the operations read. */
async function observe(host: BackendHost, operations: readonly Operation[]): Promise<readonly string[]> {
  const seen: string[] = []
  const open = () => host.open('db-1', { onFailure: (error) => seen.push(error.message) })
  let backend: Backend = await open()
  const snapshots: BackendSnapshot[] = []
  const background: Promise<void>[] = []
  let isCheckpointing = false
  const read = (): void => {
    for (const view of [backend, ...snapshots]) seen.push(keys.map((each) => show(view.get(each))).join())
  }
  const close = async (): Promise<void> => {
    await Promise.all(background.splice(0))
    read()
    for (const snapshot of snapshots.splice(0)) snapshot.close()
    await backend.close()
  }
  const perform = async (step: Operation): Promise<unknown> => {
    switch (step.type) {
      case 'write':
        return backend.write(
          step.batch.map((each) => ({
            key: each.key,
            value: each.value && new Uint8Array(each.value[0]).fill(each.value[1]),
          })),
        )
      case 'read':
        return read()
      case 'snapshot':
        return snapshots.push(backend.openSnapshot())
      case 'scan':
        for await (const entries of backend.scan(step.range))
          seen.push(...entries.map(([found, bytes]) => `${found.join()}: ${show(bytes)}`))
        return undefined
      case 'checkpoint': {
        if (isCheckpointing) return undefined
        isCheckpointing = true
        const checkpoint = promisify(backend.checkpoint.bind(backend))()
        return background.push(checkpoint.finally(() => (isCheckpointing = false)))
      }
      case 'compact':
        return background.push(promisify(backend.compactRange.bind(backend))(step.range))
      case 'yield':
      case 'wait':
        return await sleep(realClock, step.type === 'wait' ? 2 : 0)
      case 'reopen':
        await close()
        backend = await open()
        return undefined
      default:
        return unreachable(step)
    }
  }
  for (const step of operations) await perform(step)
  await close()
  return seen
}

t.test('LevelDB and the memory backend read the same under generated interleavings', async (t) => {
  const operations = fc.array(operation, { maxLength: 60, size: 'max' })
  const property = fc.property(operations, async (steps) => {
    const directory = mkdtempSync(`${tmpdir()}/skedia-interleavings-`)
    try {
      const expected = await observe(new MemoryBackendHost({ clock }), steps)
      deepStrictEqual(await observe(createLevelHost({ directory, clock }), steps), expected)
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  })
  await t.resolves(fc.assert(property, { numRuns: runs(40) }))
})
