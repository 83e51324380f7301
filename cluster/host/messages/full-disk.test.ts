import t from 'tap'
import { FilesError } from '../../../lib/platform/files.ts'
import { isDiskFull } from './full-disk.ts'

t.test('a full disk is recognized by the code of any cause, and not by a path', async (t) => {
  const failure = (code: string) => new FilesError({ code, path: '/ENOSPC', attempted: 'write' })
  t.ok(isDiskFull(new Error('cannot save', { cause: failure('EDQUOT') })))
  t.notOk(isDiskFull(failure('EACCES')))
})
