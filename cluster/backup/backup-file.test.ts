import t from 'tap'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { snapshotOfKeys } from '../../store/index.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { createPrivateFile } from '../store/member-data.ts'
import { readBackup, writeBackup } from './backup-file.ts'

const mebibyte = 2 ** 20

t.test('writing and verifying a backup lets the event loop run after every few megabytes', async (t) => {
  const base = createNodePlatform({ component: 'test', logLevel: 'error' })
  let [bytesInTurn, bytesInTurnMax] = [0, 0]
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
  const cluster = planCluster({
    ...{ name: 'a', id: 'abc123', token: 't', createdAt: '', skediaVersion: '0.6.0', basePort: 6443 },
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    runtime: { kind: 'fake' },
    networkIndex: undefined,
  })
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
