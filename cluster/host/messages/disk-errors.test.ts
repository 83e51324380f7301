import t from 'tap'
import { FilesError } from '../../../lib/platform/files.ts'
import { diskError, isDiskFull } from './disk-errors.ts'

const failure = (code: string) => new FilesError({ code, path: '/ENOSPC', attempted: 'write' })

t.test('a full disk is recognized by the code of any cause, and not by a path', async (t) => {
  t.ok(isDiskFull(new Error('cannot save', { cause: failure('EDQUOT') })))
  t.notOk(isDiskFull(failure('EACCES')))
})

t.test('a full or read-only disk has a code and advice', async (t) => {
  t.match(diskError(failure('ENOSPC')), { code: 'E_DISK_FULL', fixes: [{ command: 'df -h' }] })
  t.match(diskError(failure('EROFS')), { code: 'E_DIR_UNWRITABLE', fixes: [{ command: 'dmesg' }] })
  t.equal(diskError(failure('ENOENT')), undefined)
})
