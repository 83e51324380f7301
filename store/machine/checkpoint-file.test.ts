import t from 'tap'
import type { Disk } from '../../lib/platform/disk.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { readCheckpointFile, writeCheckpointFile, writeCheckpointFileSoon } from './checkpoint-file.ts'

const old = { database: 'db-1', index: 3, metadata: Uint8Array.of(1) }

void t.test('a checkpoint that fails on a full disk keeps the old file and leaks no file handle', (t) => {
  const world = new SimWorld(1n)
  const machine = world.machine('m1')
  const { disk } = world.startProcess({ name: 'm1', machine }).platform
  writeCheckpointFile(disk, '/data', old)
  machine.disk.faults.freeBytes = 0
  let openFiles = 0
  const counting: Disk = {
    ...disk,
    open: (path, options) => {
      openFiles += 1
      return {
        ...disk.open(path, options),
        close: () => {
          openFiles -= 1
        },
      }
    },
  }
  const codes: (string | undefined)[] = []
  writeCheckpointFileSoon(counting, '/data', {
    file: { ...old, index: 9 },
    done: (error) => codes.push(error?.code),
  })
  t.same(codes, ['ENOSPC'])
  t.equal(openFiles, 0)
  t.same(readCheckpointFile(disk, '/data'), old)
  t.end()
})
