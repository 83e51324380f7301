import t from 'tap'
import { trusted } from '../../../lib/api/meta/json.ts'
import { FilesError } from '../../../lib/platform/files.ts'
import { removeControlFile } from './control-file.ts'

t.test('a control file on a read-only disk causes a warning, and does not end the stop', async (t) => {
  const warnings: string[] = []
  const platform = trusted<Parameters<typeof removeControlFile>[0]>({
    files: {
      remove: (path: string) => {
        throw new FilesError({ code: 'EROFS', path, attempted: 'remove' })
      },
    },
    log: { warn: (message: string) => warnings.push(message) },
  })
  removeControlFile(platform, '/run/supervisor.json')
  t.same(warnings, ['cannot remove the control file'])
})
