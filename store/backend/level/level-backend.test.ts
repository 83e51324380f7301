import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { silentLog } from '../../../lib/platform/log.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { createNodeDisk } from '../../../lib/platform/node/disk.ts'
import { complete } from '../../../lib/platform/async/slices.ts'
import { toLogIndex, toTerm } from '../../../raft/index.ts'
import { putTransaction } from '../../cluster.fixture.ts'
import { BackendError } from '../../errors.ts'
import { openStoreMachine } from '../../machine/boot.ts'
import { encodeFrame } from '../../machine/command.ts'
import type { StoreMachine } from '../../machine/state-machine.ts'
import { showKeyValue } from '../../mvcc/real.fixture.ts'
import { decodeKeyValue } from '../../mvcc/record.ts'
import { encodeTxn } from '../../txn/txn-codec.ts'
import { backendConformance } from '../backend.conformance.ts'
import { createLevelHost } from './level-backend.ts'

const clock = createNodeClock()
const events = { onFailure: () => {} }
const directories: string[] = []

function freshDirectory(): string {
  const directory = mkdtempSync(`${tmpdir()}/skedia-backend-`)
  directories.push(directory)
  return directory
}

t.teardown(() => {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true })
})

const key = (text: string) => new TextEncoder().encode(text)

backendConformance('LevelDB', () => Promise.resolve(createLevelHost({ directory: freshDirectory(), clock })))

void t.test('a database whose creation was cut short by a power cut is created again', async (t) => {
  const directory = freshDirectory()
  mkdirSync(`${directory}/db-1`)
  writeFileSync(`${directory}/db-1/CURRENT`, 'MANIFEST-000001\n')
  writeFileSync(`${directory}/db-1/MANIFEST-000001`, '')
  const backend = await createLevelHost({ directory, clock }).open('db-1', events)
  t.equal(backend.get(key('a')), undefined)
  await backend.close()
})

void t.test('a flush whose table lost its name in a power cut is undone, and loses nothing', async (t) => {
  const directory = freshDirectory()
  const cut = freshDirectory()
  const backend = await createLevelHost({ directory, clock }).open('db-1', events)
  const checkpoint = promisify(backend.checkpoint.bind(backend))
  backend.write([{ key: key('a'), value: key('1') }])
  await checkpoint()
  backend.write([{ key: key('b'), value: key('2') }])
  // A scan waits until the batch is in LevelDB's log.
  for await (const entries of backend.scan({ start: key('a'), end: key('c') })) t.equal(entries.length, 2)
  cpSync(directory, cut, { recursive: true })
  await checkpoint()
  await backend.close()
  const manifest = `db-1/${readFileSync(`${cut}/db-1/CURRENT`, 'utf8').trim()}`
  cpSync(`${directory}/${manifest}`, `${cut}/${manifest}`)
  const recovered = await createLevelHost({ directory: cut, clock }).open('db-1', events)
  t.same([recovered.get(key('a')), recovered.get(key('b'))], [key('1'), key('2')])
  await recovered.close()
})

void t.test('on a full disk, writes are buffered, reads continue, and recovery is automatic', async (t) => {
  let free = 1e12
  const failures: Error[] = []
  // A clock whose timers are fired by hand.
  const timers: (() => void)[] = []
  let nowMs = 0
  const handClock = {
    wallMs: () => 0,
    slowdown: () => 1,
    monotonicMs: () => (nowMs += 1000),
    setTimer: (_delayMs: number, callback: () => void) => {
      timers.push(callback)
      return { cancel: () => {} }
    },
  }
  const host = createLevelHost({ directory: freshDirectory(), clock: handClock, freeBytes: () => free })
  const backend = await host.open('db-1', { onFailure: (error) => failures.push(error) })
  const checkpoint = () => new Promise<Error | undefined>((resolve) => backend.checkpoint(resolve))
  backend.write([{ key: key('a'), value: key('1') }])
  t.equal(await checkpoint(), undefined)
  free = 0
  backend.write([{ key: key('b'), value: key('2') }])
  t.match(await checkpoint(), { code: 'no-space' })
  t.equal(backend.status().isFull, true)
  t.same([backend.get(key('a')), backend.get(key('b'))], [key('1'), key('2')])
  free = 1e12
  for (const fire of timers.splice(0)) fire()
  t.equal(await checkpoint(), undefined)
  t.equal(backend.status().isFull, false)
  t.same(failures, [])
  await backend.close()
  const again = await host.open('db-1', events)
  t.same(again.get(key('b')), key('2'))
  await again.close()
})

const everything = { range: { start: '', end: undefined }, limit: 0, revision: 0 }

function dumpState({ state }: StoreMachine): string {
  const { records } = state.mvcc.range({
    ...everything,
    isKeysOnly: false,
    isCountOnly: false,
    skipsCount: false,
  })
  return `${state.mvcc.revision}: ${records.map((record) => showKeyValue(decodeKeyValue(record))).join('; ')}`
}

function openMachine(directory: string): Promise<StoreMachine> {
  const platform = { disk: createNodeDisk(), log: silentLog, fatal: () => {} }
  return openStoreMachine(platform, { directory, host: createLevelHost({ directory, clock }) })
}

async function filledDirectory(): Promise<{ readonly directory: string; readonly wanted: string }> {
  const directory = freshDirectory()
  const machine = await openMachine(directory)
  for (let i = 1; i <= 40; i += 1) {
    const request = encodeTxn(putTransaction(`k${i % 17}`, `value ${i} `.repeat(10)))
    const data = encodeFrame({ leaseClockMs: i, commands: [{ kind: 'txn', request }] })
    complete(machine.apply([{ entry: { index: toLogIndex(i), term: toTerm(1), kind: 'normal', data } }]))
  }
  const wanted = dumpState(machine)
  await machine.close()
  return { directory, wanted }
}

void t.test(
  'a flipped bit anywhere in a table is rejected or harmless, and never returns wrong data',
  async (t) => {
    const { directory, wanted } = await filledDirectory()
    const table = defined(
      readdirSync(`${directory}/db-1`).find((name) => name.endsWith('.ldb')),
      'table',
    )
    const size = readFileSync(`${directory}/db-1/${table}`).length
    let refused = 0
    for (let at = 3; at < size; at += Math.ceil(size / 60)) {
      const copy = freshDirectory()
      cpSync(directory, copy, { recursive: true })
      const bytes = readFileSync(`${copy}/db-1/${table}`)
      bytes[at] = (bytes[at] ?? 0) ^ 0x04
      writeFileSync(`${copy}/db-1/${table}`, bytes)
      try {
        const machine = await openMachine(copy)
        if (dumpState(machine) !== wanted) t.fail(`wrong data after a flip at ${at}`)
        await machine.close()
      } catch (error) {
        refused += 1
        if (!(error instanceof BackendError)) t.fail(`flip at ${at}: ${String(error)}`)
      }
    }
    t.ok(refused > 20, `${refused} flips were refused`)
  },
)

void t.test('a missing or truncated table is rejected with recovery advice', async (t) => {
  const { directory } = await filledDirectory()
  const names = readdirSync(`${directory}/db-1`).filter((name) => name.endsWith('.ldb'))
  for (const corruption of ['remove', 'cut']) {
    const copy = freshDirectory()
    cpSync(directory, copy, { recursive: true })
    for (const name of names) {
      const path = `${copy}/db-1/${name}`
      if (corruption === 'remove') rmSync(path)
      else writeFileSync(path, readFileSync(path).subarray(0, 100))
    }
    await t.rejects(openMachine(copy), { name: 'BackendError', message: /db-1/ })
  }
})

void t.test('a backend that is closed on a full disk leaves no timer behind', async (t) => {
  const timers = new Set<() => void>()
  const setTimer = (_delayMs: number, callback: () => void) => {
    timers.add(callback)
    return {
      cancel: () => {
        timers.delete(callback)
      },
    }
  }
  const host = createLevelHost({
    directory: freshDirectory(),
    clock: { ...clock, setTimer },
    freeBytes: () => 0,
  })
  const backend = await host.open('db-1', events)
  backend.write([{ key: key('a'), value: key('1') }])
  await t.rejects(promisify(backend.checkpoint.bind(backend))(), { code: 'no-space' })
  await backend.close()
  t.equal(timers.size, 0)
})

void t.test('a directory that cannot be listed is not taken for an empty one', async (t) => {
  const directory = `${freshDirectory()}/member`
  t.same(await createLevelHost({ directory, clock }).list(), [])
  writeFileSync(directory, '')
  await t.rejects(createLevelHost({ directory, clock }).list(), { code: 'io' })
})
