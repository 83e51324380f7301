import { deepEqual } from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { codeOf } from '../../../lib/platform/assert.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { runs } from '../../../lib/platform/testing/runs.ts'
import { snapshotOfKeys } from '../../../store/index.ts'
import { planCluster } from '../../definition/cluster-plan.ts'
import { createPrivateFile } from '../store/member-data.ts'
import { readBackup, writeBackup } from './backup-file.ts'

const mebibyte = 2 ** 20
const base = createNodePlatform({ component: 'test', logLevel: 'error' })
const cluster = planCluster({
  ...{ name: 'a', id: 'abc123', token: 't', createdAt: '', skediaVersion: '0.6.0', basePort: 6443 },
  shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
  runtime: { kind: 'fake' },
  networkIndex: undefined,
})

t.test('writing and verifying a backup lets the event loop run after every few megabytes', async (t) => {
  let bytesInTurn = 0
  let bytesInTurnMax = 0
  const count = (bytes: Uint8Array): Uint8Array => {
    if (bytesInTurn === 0) setImmediate(() => (bytesInTurn = 0))
    bytesInTurn += bytes.length
    bytesInTurnMax = Math.max(bytesInTurnMax, bytesInTurn)
    return bytes
  }
  const readBytes: typeof base.files.readBytes = (path, range) => count(base.files.readBytes(path, range))
  const platform = { ...base, files: { ...base.files, readBytes } }
  const values = Array.from({ length: 16 }, (_, at) => [`/registry/${at}`, new Uint8Array(mebibyte)] as const)
  const volume = {
    path: 'n1',
    sizeBytes: 16 * mebibyte,
    read: (_: number, length: number) => count(new Uint8Array(length)),
  }
  const file = createPrivateFile(platform, `${t.testdir()}/backup.tar`)
  const snapshot = snapshotOfKeys(platform.crypto, new Map(values))
  await writeBackup(platform, file, {
    createdAt: '',
    cluster,
    files: new Map(),
    snapshot,
    volumes: new Map([['n1', volume]]),
  })
  file.close()
  t.equal((await readBackup(platform, file.path)).volumes?.get('n1')?.sizeBytes, volume.sizeBytes)
  t.ok(bytesInTurnMax <= 5 * mebibyte, `at most ${bytesInTurnMax} bytes in one turn`)
})

async function backupWith(path: string, names: readonly string[]): Promise<Buffer> {
  const file = createPrivateFile(base, path)
  const files = new Map(names.map((name) => [`manifests/n1/${name}`, Buffer.from(name)]))
  await writeBackup(base, file, {
    createdAt: '',
    cluster,
    files,
    snapshot: snapshotOfKeys(base.crypto, new Map()),
  })
  file.close()
  return Buffer.from(base.files.readBytes(path))
}

/** Without a matching checksum, the damage of a header would not get past the first check. */
function sealHeader(header: Buffer): void {
  const sum = header.fill(' ', 148, 156).reduce((total, byte) => total + byte, 0)
  header.write(`${sum.toString(8).padStart(6, '0')}\0`, 148)
}

t.test('a damaged backup is refused, or has its original content', async (t) => {
  const path = `${t.testdir()}/backup.tar`
  // The second name needs a PAX header.
  const intact = await backupWith(path, ['pod.yaml', 'p\u00f6d.yaml'])
  const read = async () => {
    const { snapshot, ...rest } = await readBackup(base, path)
    return { ...rest, snapshot: snapshot.read(0, snapshot.sizeBytes) }
  }
  const original = await read()
  const sizeOffset = 124
  const typeOffset = 156
  const magicOffset = 257
  const headers = Array.from(intact.toString('latin1').matchAll(/ustar/g), ({ index }) => index - magicOffset)
  const damage = fc.record({
    header: fc.constantFrom(...headers),
    offset: fc.oneof(fc.constantFrom(sizeOffset, sizeOffset + 9, typeOffset, 512), fc.nat(1023)),
    byte: fc.oneof(fc.constantFrom(0, 0x80, 0xff, ...Buffer.from('-0157xgL')), fc.nat(255)),
  })
  const length = fc.oneof(fc.nat(intact.length), { arbitrary: fc.constant(intact.length), weight: 5 })
  let refusedCount = 0
  const property = fc.property(
    fc.array(damage, { minLength: 1, maxLength: 3 }),
    length,
    async (damages, end) => {
      const bytes = Buffer.from(intact)
      for (const { header, offset, byte } of damages) {
        bytes[header + offset] = byte
        sealHeader(bytes.subarray(header, header + 512))
      }
      base.files.write(path, bytes.subarray(0, end))
      try {
        deepEqual(await read(), original)
      } catch (error) {
        if (codeOf(error) !== 'E_BACKUP') throw error
        refusedCount += 1
      }
    },
  )
  await fc.assert(property, {
    numRuns: runs(400),
    endOnFailure: true,
    plugins: [fc.timeout(10_000), fc.unbiased()],
  })
  t.ok(refusedCount > 200, `${refusedCount} were refused`)
})

t.test('an archive with too many files is refused', async (t) => {
  const path = `${t.testdir()}/backup.tar`
  const firstEntry = (await backupWith(path, [])).subarray(0, 1024)
  base.files.write(path, Buffer.alloc(10_001 * firstEntry.length, firstEntry))
  await t.rejects(readBackup(base, path), { code: 'E_BACKUP', found: 'it has more than 10000 files' })
})
