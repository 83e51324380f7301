import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { FakeClock, FakeFiles, fakeShell } from '../host/testing/fakes.ts'
import { scheduleBackups } from './backup-schedule.ts'

/** Fails one scheduled backup with this output, beside three old ones. */
async function failBackup(output: { readonly stdout?: string; readonly stderr?: string }) {
  const files = new FakeFiles()
  files.makeDirectory('/backups')
  for (const day of [1, 2, 3]) files.write(`/backups/c-1-2020010${day}T000000Z.tar`, '')
  const processes = { run: async () => ({ code: 1, stdout: '', stderr: '', ...output }) }
  const error = await new Promise((resolve) =>
    scheduleBackups(
      trusted({
        platform: { files, processes, clock: new FakeClock() },
        shell: fakeShell(),
        cluster: { name: 'c', id: '1', backups: { directory: '/backups', everyMs: 60_000, keep: 3 } },
        repeat: (_problem: unknown, _pauseMs: number, task: () => Promise<void>) => task().catch(resolve),
      }),
    ),
  )
  return { error, left: files.list('/backups') }
}

const failure = { v: 1, type: 'error', code: 'E_BACKUP', message: 'cannot write the backup' }

void t.test('a backup that finds the disk full frees the space of the oldest one', async (t) => {
  const stdout = `${JSON.stringify({ ...failure, found: 'no space', isDiskFull: true })}\n`
  const { error, left } = await failBackup({ stdout })
  t.match(error, { message: 'skedia backup exited with code 1 cannot write the backup: no space' })
  t.same(left, ['c-1-20200102T000000Z.tar', 'c-1-20200103T000000Z.tar'])
})

void t.test('any other failure deletes no backup, whatever its text says', async (t) => {
  const stdout = `${JSON.stringify({ ...failure, found: 'cannot open /mnt/old ENOSPC' })}\n`
  t.equal((await failBackup({ stdout })).left.length, 3)
  t.match(await failBackup({ stderr: 'out of memory\n' }), {
    error: { message: /out of memory$/ },
    left: { length: 3 },
  })
})
