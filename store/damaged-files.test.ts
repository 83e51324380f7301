/**
 * Truncates the small files of a data directory at every byte and flips every bit. Each file must either read
 * back unchanged or be rejected with its name and recovery advice. Other files are covered by
 * raft/wal/wal.test.ts (WAL), snapshot-install.test.ts (snapshot streams) and level-backend.test.ts (tables).
 */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { silentLog } from '../lib/platform/log.ts'
import { createNodeClock } from '../lib/platform/node/clock.ts'
import { createNodeDisk } from '../lib/platform/node/disk.ts'
import type { Platform } from '../lib/platform/platform.ts'
import { SimWorld } from '../lib/platform/sim/index.ts'
import { complete } from '../lib/platform/async/slices.ts'
import { RaftIdentity } from '../raft/driver/identity.ts'
import { toLogIndex, toMemberId, toTerm } from '../raft/index.ts'
import { createLevelHost } from './backend/level/level-backend.ts'
import { putTransaction } from './cluster.fixture.ts'
import { BackendError } from './errors.ts'
import { openStoreMachine } from './machine/boot.ts'
import { readCheckpointFile, writeCheckpointFile } from './machine/checkpoint-file.ts'
import { type Command, encodeFrame } from './machine/command.ts'
import type { StoreMachine } from './machine/state-machine.ts'
import { showKeyValue } from './mvcc/real.fixture.ts'
import { decodeKeyValue } from './mvcc/record.ts'
import { createIdentity, findIdentity } from './server/identity.ts'
import { encodeTxn } from './txn/txn-codec.ts'

// Opening hundreds of databases can be slow on a busy machine.
t.setTimeout(120_000)

interface SmallFile {
  readonly path: string
  readonly write: (platform: Platform) => void
  /** Returns the parsed contents as text. @throws if the file is rejected */
  readonly read: (platform: Platform) => string
}

const memberId = toMemberId('00000000000000aa')
const raftIdentity = ({ disk, random }: Platform) =>
  RaftIdentity.open({ disk, random, directory: '/data/wal', clusterId: 'c0ffee', memberId })

const smallFiles: readonly SmallFile[] = [
  {
    path: '/data/identity',
    write: (platform) => createIdentity(platform, { directory: '/data', name: 'm1', clusterToken: 'token' }),
    read: (platform) =>
      JSON.stringify(findIdentity(platform, { directory: '/data', name: 'm1', clusterToken: 'token' })),
  },
  {
    path: '/data/wal/raft.json',
    write: (platform) => {
      const identity = raftIdentity(platform)
      identity.markInitialised()
      identity.rememberStore(toMemberId('00000000000000bb'), '0b5e1c66-0000-4000-8000-00000000beef')
    },
    read: (platform) => {
      const identity = raftIdentity(platform)
      const peer = identity.rememberStore(toMemberId('00000000000000bb'), 'another')
      return [identity.storeUuid, identity.isInitialised, peer].join(' ')
    },
  },
  {
    path: '/data/checkpoint',
    write: ({ disk }) =>
      writeCheckpointFile(disk, '/data', { database: 'db-1', index: 61, metadata: Uint8Array.of(1, 2, 3) }),
    read: ({ disk }) => JSON.stringify(readCheckpointFile(disk, '/data')),
  },
]

/** Yields every truncation and every single-bit flip. */
function* corruptions(content: Uint8Array): Generator<readonly [what: string, bytes: Uint8Array]> {
  for (let at = 0; at < content.length; at += 1) yield [`cut at byte ${at}`, content.slice(0, at)]
  for (let bit = 0; bit < content.length * 8; bit += 1) {
    const flipped = content.slice()
    const at = bit >> 3
    flipped[at] = (flipped[at] ?? 0) ^ (1 << (bit & 7))
    yield [`bit ${bit & 7} of byte ${at} flipped`, flipped]
  }
}

for (const { path, write, read } of smallFiles) {
  void t.test(
    `${path} reads back unchanged or is rejected by name after any truncation or bit flip`,
    async (t) => {
      const world = new SimWorld(1n)
      const { platform } = world.startProcess({ name: 'm1', machine: world.machine('m1') })
      write(platform)
      const wanted = read(platform)
      const content = platform.disk.readFile(path)
      const name = path.split('/').at(-1) ?? ''
      let refused = 0
      for (const [what, bytes] of corruptions(content)) {
        platform.disk.replaceFile(path, bytes)
        try {
          const found = read(platform)
          if (found !== wanted) t.fail(`${what}: ${found} instead of ${wanted}`)
        } catch (error) {
          refused += 1
          const message = error instanceof Error ? error.message : ''
          if (!message.includes(name) || !/restore/i.test(message)) t.fail(`${what}: ${message}`)
        }
      }
      // A flip in whitespace or in the checksum field's name is harmless.
      t.ok(refused > content.length * 8, `${refused} of ${content.length * 9} corruptions were rejected`)
    },
  )
}

const clock = createNodeClock()

function openMachine(directory: string): Promise<StoreMachine> {
  const platform = { disk: createNodeDisk(), log: silentLog, fatal: () => {} }
  return openStoreMachine(platform, { directory, host: createLevelHost({ directory, clock }) })
}

function dumpState({ state }: StoreMachine): string {
  const all = { range: { start: '', end: undefined }, limit: 0, revision: 0 }
  const { records } = state.mvcc.range({ ...all, isKeysOnly: false, isCountOnly: false, skipsCount: false })
  return `${state.index} ${state.mvcc.revision}: ${records.map((record) => showKeyValue(decodeKeyValue(record))).join('; ')}`
}

void t.test('bit flips in LevelDB’s own files yield the checkpointed state or an error', async (t) => {
  const root = mkdtempSync(`${tmpdir()}/skedia-damaged-`)
  t.teardown(() => rmSync(root, { recursive: true, force: true }))
  const intact = `${root}/sound`
  mkdirSync(intact)
  const machine = await openMachine(intact)
  const apply = (i: number, command: Command) => {
    const data = encodeFrame({ leaseClockMs: i, commands: [command] })
    complete(machine.apply([{ entry: { index: toLogIndex(i), term: toTerm(1), kind: 'normal', data } }]))
  }
  apply(1, { kind: 'tick' })
  for (let i = 2; i <= 21; i += 1)
    apply(i, { kind: 'txn', request: encodeTxn(putTransaction(`k${i % 7}`, `value ${i}`)) })
  const wanted = dumpState(machine)
  await machine.close()
  let refused = 0
  let damaged = 0
  for (const name of readdirSync(`${intact}/db-1`).filter((file) => !file.startsWith('LO'))) {
    const content = readFileSync(`${intact}/db-1/${name}`)
    for (let at = 0; at < content.length; at += Math.ceil(content.length / 12)) {
      damaged += 1
      const copy = `${root}/${name}-${at}`
      cpSync(intact, copy, { recursive: true })
      const flipped = Buffer.from(content)
      flipped[at] = (flipped[at] ?? 0) ^ 0x10
      writeFileSync(`${copy}/db-1/${name}`, flipped)
      try {
        const opened = await openMachine(copy)
        if (dumpState(opened) !== wanted) t.fail(`${name} flipped at ${at}: ${dumpState(opened)}`)
        await opened.close()
      } catch (error) {
        refused += 1
        const isClear = error instanceof BackendError && error.message.includes('db-1')
        if (!isClear) t.fail(`${name} flipped at ${at}: ${String(error)}`)
      }
      rmSync(copy, { recursive: true, force: true })
    }
  }
  t.ok(refused > damaged / 3, `${refused} of ${damaged} flips were refused`)
})
