import { spawn, spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import t from 'tap'
import { skip } from '../testing/skip.ts'
import { processStartTicks } from './process-table.ts'

for (const platform of new Set([process.platform, 'darwin'])) {
  void t.test(`the ${platform} implementation distinguishes running and exited processes`, async (t) => {
    if (platform !== 'linux' && spawnSync('/bin/ps', ['-o', 'lstart=', '-p', `${process.pid}`]).status !== 0)
      return skip(t, 'needs the ps of procps or BSD')
    const start = processStartTicks(process.pid, platform)
    t.ok(Number.isInteger(start))
    t.equal(processStartTicks(process.pid, platform), start)
    t.equal(processStartTicks(spawnSync('true').pid, platform), undefined)
  })
}

void t.test('a process exists until its last thread has exited', async (t) => {
  if (process.platform !== 'linux') return skip(t, 'needs /proc')
  // Freeing the memory delays the last thread. The loop does not yield, so the child is not reaped.
  const { pid = 0 } = spawn(process.execPath, ['-e', 'Buffer.alloc(1e8, 1); process.exit()'])
  while (processStartTicks(pid) !== undefined);
  t.same(readdirSync(`/proc/${pid}/task`), [`${pid}`])
})
