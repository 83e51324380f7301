import t from 'tap'
import { silentLog } from '../../lib/platform/log.ts'
import { testContainerRecord } from '../testing/pod-fixtures.ts'
import { ImageCollector } from './image-gc.ts'
import type { Image } from './image-service.ts'

const imageOf = (id: string, sizeBytes: number, more: Partial<Image> = {}): Image => ({
  id,
  names: [`example.com/${id}:1`],
  digests: [`example.com/${id}@sha256:1`],
  sizeBytes,
  config: {
    entrypoint: [],
    command: [],
    environment: [],
    user: '',
    workingDirectory: '',
    stopSignal: undefined,
    volumes: [],
  },
  layers: [],
  ...more,
})

const images = [
  imageOf('new', 30, { addedMs: 3 }),
  imageOf('used', 50),
  imageOf('mounted', 50),
  imageOf('old', 10, { addedMs: 1 }),
  imageOf('loaded', 90, { digests: [] }),
]

/**
 * Returns a function that runs one round of garbage collection on a disk of 100 bytes, and returns the images
 * that it removed.
 */
function collector(
  evictionHard?: string,
): (usedBytes: number, running?: string) => Promise<readonly string[]> {
  const state = { usedBytes: 0, running: '', removed: new Array<string>() }
  const host = {
    images: {
      list: async () => images,
      remove: async (id: string) => {
        state.removed.push(id)
        state.usedBytes -= images.find((image) => image.id === id)?.sizeBytes ?? 0
        return true
      },
    },
    runtime: {
      list: async () => ['used', state.running].map((imageId) => testContainerRecord('c', { imageId })),
    },
    volumes: { mountedImages: () => ['mounted'] },
    usage: async () => ({ diskCapacityBytes: 100, diskAvailableBytes: 100 - state.usedBytes }),
  } as unknown as ConstructorParameters<typeof ImageCollector>[1] // unsafe: nothing else of the host is used
  const rounds = new ImageCollector(silentLog, host, evictionHard)
  return async (usedBytes, running = 'used') => {
    Object.assign(state, { usedBytes, running, removed: [] })
    await rounds.collect()
    return state.removed
  }
}

t.test('collection starts at 85% disk usage, stops below 80%, and spares an image that is new', async (t) => {
  const collect = collector()
  t.same(await collect(100), [])
  t.same(await collect(84), [])
  t.same(await collect(85), ['old'])
  t.same(await collect(200), ['old', 'new'], 'loaded and used images stay')
})

t.test('the least recently used image goes first', async (t) => {
  const collect = collector()
  await collect(0, 'old')
  t.same(await collect(85), ['new'])
})

t.test("on the host's disk, collection starts only near the eviction threshold", async (t) => {
  const collect = collector('memory.available<100Mi,nodefs.available<1%,nodefs.inodesFree<1%')
  await collect(0)
  t.same(await collect(96), [])
  t.same(await collect(98), ['old'])
})
