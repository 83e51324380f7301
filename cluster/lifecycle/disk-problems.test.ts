import t from 'tap'
import type { FreeSpace } from '../../lib/platform/node/free-space.ts'
import { diskProblems } from './disk-problems.ts'

const well = { device: 1, freeBytes: 2 ** 31, freeInodes: 10_000 }
const problemsOf = (spaces: Record<string, FreeSpace | undefined>) =>
  diskProblems((path) => spaces[path], Object.keys(spaces)).map(
    ({ code, fixes }) => `${code}: ${fixes[0]?.command}`,
  )

void t.test('a disk that cannot take writes is a problem', async (t) => {
  t.same(problemsOf({ '/data': well, '/btrfs': { ...well, device: 2, freeInodes: undefined } }), [])
  t.same(problemsOf({ '/data': { ...well, freeBytes: 2 ** 28 } }), ['disk-low: df -h /data'])
  t.same(problemsOf({ '/data': { ...well, isReadOnly: true } }), ['disk-failed: dmesg'])
  t.same(problemsOf({ '/data': undefined }), ['disk-failed: dmesg'])
  t.same(
    problemsOf({
      '/data': { ...well, freeBytes: 0 },
      '/run': { ...well, freeBytes: 0 },
      '/nodes': { ...well, device: 2, freeInodes: 0 },
    }),
    ['disk-full: df -h /data', 'disk-full: df -i /nodes'],
    'each file system is reported once',
  )
})
