/** Conformance tests that every backend implementation must pass. */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { BackendError } from '../errors.ts'
import type { Backend, BackendEntry, BackendHost, BackendWrite } from './backend.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const text = (value: Uint8Array | undefined) =>
  value === undefined ? undefined : new TextDecoder().decode(value)
const put = (key: string, value: string): BackendWrite => ({ key: bytes(key), value: bytes(value) })
const remove = (key: string): BackendWrite => ({ key: bytes(key), value: undefined })

async function entriesOf(backend: Backend, start: string, end: string): Promise<readonly string[]> {
  const found: BackendEntry[] = []
  for await (const entries of backend.scan({ start: bytes(start), end: bytes(end) })) found.push(...entries)
  return found.map(([key, value]) => `${text(key)}=${text(value)}`)
}

function checkpoint(backend: Backend): Promise<void> {
  return new Promise((resolve, reject) => backend.checkpoint((error) => (error ? reject(error) : resolve())))
}

type MakeHost = () => Promise<BackendHost>

/** `makeHost` must return a host with empty storage each time. */
export function backendConformance(name: string, makeHost: MakeHost): void {
  readConformance(name, makeHost)
  lifecycleConformance(name, makeHost)
}

function eventsOf(failures: Error[]) {
  return { onFailure: (error: Error) => failures.push(error) }
}

function readConformance(name: string, makeHost: MakeHost): void {
  const events = eventsOf([])
  const open = async () => (await makeHost()).open('db-1', events)

  void t.test(`${name}: writes are visible immediately, and the last write to a key wins`, async (t) => {
    const backend = await open()
    backend.write([put('a', '1'), put('b', '1')])
    backend.write([put('a', '2'), remove('b')])
    t.same([text(backend.get(bytes('a'))), text(backend.get(bytes('b')))], ['2', undefined])
    await checkpoint(backend)
    t.same([text(backend.get(bytes('a'))), text(backend.get(bytes('b')))], ['2', undefined])
    await backend.close()
  })

  void t.test(`${name}: compacting a range does not change its contents`, async (t) => {
    const backend = await open()
    backend.write(['a', 'b', 'c', 'd'].map((key) => put(key, key)))
    backend.write([remove('b')])
    const range = { start: bytes('a'), end: bytes('d') }
    await new Promise<void>((resolve, reject) =>
      backend.compactRange(range, (error) => (error ? reject(error) : resolve())),
    )
    t.same(await entriesOf(backend, 'a', 'z'), ['a=a', 'c=c', 'd=d'])
    await backend.close()
  })

  void t.test(
    `${name}: a scan returns a half-open range in byte order and sees all earlier writes`,
    async (t) => {
      const backend = await open()
      backend.write(['b', 'a', 'c', 'aa', 'd'].map((key) => put(key, key)))
      backend.write([remove('c')])
      t.same(await entriesOf(backend, 'a', 'd'), ['a=a', 'aa=aa', 'b=b'])
      t.same(await entriesOf(backend, 'x', 'z'), [])
      await backend.close()
    },
  )

  void t.test(`${name}: a large scan returns each entry once`, async (t) => {
    const backend = await open()
    const keys = Array.from({ length: 2500 }, (_, i) => `k${String(i).padStart(5, '0')}`)
    for (const key of keys) backend.write([put(key, 'v')])
    t.same(
      await entriesOf(backend, 'k', 'l'),
      keys.map((key) => `${key}=v`),
    )
    await backend.close()
  })

  void t.test(`${name}: a snapshot includes unflushed writes and ignores later ones`, async (t) => {
    const backend = await open()
    backend.write([put('a', '1'), put('b', '1')])
    const snapshot = backend.openSnapshot()
    backend.write([put('a', '2'), remove('b'), put('c', '2')])
    await checkpoint(backend)
    t.same(
      ['a', 'b', 'c'].map((key) => text(snapshot.get(bytes(key)))),
      ['1', '1', undefined],
    )
    snapshot.close()
    await backend.close()
  })
}

function lifecycleConformance(name: string, makeHost: MakeHost): void {
  const failures: Error[] = []
  const events = eventsOf(failures)
  const open = async () => (await makeHost()).open('db-1', events)

  void t.test(`${name}: a checkpoint in progress calls back when the backend is closed`, async (t) => {
    for (const isRemoved of [false, true]) {
      const host = await makeHost()
      const backend = await host.open('db-1', events)
      backend.write([put('a', '1')])
      const responded = checkpoint(backend).then(
        () => 'done',
        (error: unknown) => (error instanceof BackendError ? 'refused' : String(error)),
      )
      await backend.close()
      // A snapshot install removes the old database like this.
      if (isRemoved) await host.remove('db-1')
      t.match(await responded, /^(done|refused)$/)
    }
  })

  void t.test(`${name}: writes survive closing and reopening`, async (t) => {
    const host = await makeHost()
    const backend = await host.open('db-1', events)
    backend.write([put('a', '1')])
    await backend.close()
    const again = await host.open('db-1', events)
    t.same(text(again.get(bytes('a'))), '1')
    await again.close()
  })

  void t.test(`${name}: a database that is open cannot be opened a second time`, async (t) => {
    const host = await makeHost()
    const backend = await host.open('db-1', events)
    await t.rejects(host.open('db-1', events), { code: 'locked' })
    await backend.close()
  })

  void t.test(`${name}: databases are isolated, listed in order, and removed completely`, async (t) => {
    const host = await makeHost()
    const one = await host.open('db-1', events)
    const two = await host.open('db-2', events)
    one.write([put('a', '1')])
    two.write([put('a', '2')])
    t.same([text(one.get(bytes('a'))), text(two.get(bytes('a')))], ['1', '2'])
    t.same(await host.list(), ['db-1', 'db-2'])
    await one.close()
    await host.remove('db-1')
    t.same(await host.list(), ['db-2'])
    await two.close()
  })

  void t.test(`${name}: a checkpoint does not block reads or writes`, async (t) => {
    const backend = await open()
    backend.write([put('a', '1')])
    const flushed = checkpoint(backend)
    backend.write([put('a', '2')])
    t.same(text(backend.get(bytes('a'))), '2')
    await flushed
    t.same(text(backend.get(bytes('a'))), '2')
    t.same(failures, [])
    await backend.close()
  })

  void t.test(`${name}: status reports a positive size`, async (t) => {
    const backend = await open()
    backend.write([put('a', '1')])
    t.same(backend.status().sizeBytes > 0, true)
    t.same(defined(backend.status(), 'status').isFull, false)
    await backend.close()
  })
}
