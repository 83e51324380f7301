import { spawn, spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { extname } from 'node:path'
import t from 'tap'
import { skip } from '../testing/skip.ts'
import { listLabelled, processStartTicks } from './process-table.ts'
import { createNodeProcesses } from './processes.ts'

for (const platform of new Set([process.platform, 'darwin'])) {
  void t.test(`the ${platform} implementation distinguishes running and exited processes`, async (t) => {
    if (platform !== 'linux' && spawnSync('/bin/ps', ['-o', 'lstart=', '-p', `${process.pid}`]).status !== 0)
      return skip(t, 'needs the ps of procps or BSD')
    const start = processStartTicks(process.pid, platform)
    t.ok(Number.isInteger(start))
    t.equal(processStartTicks(process.pid, platform), start)
    t.equal(processStartTicks(spawnSync('true').pid, platform), undefined)
  })

  void t.test(`the ${platform} implementation finds a labelled process, but not its children`, async (t) => {
    if (platform !== 'linux' && spawnSync('/bin/ps', ['axeww']).error)
      return skip(t, 'needs the ps of procps or BSD')
    const label = `${platform} é ${process.pid}`
    const program = `
      const { createNodeProcesses } = await import('${new URL(`./processes${extname(import.meta.url)}`, import.meta.url)}')
      await createNodeProcesses().spawn({ command: 'cat', args: [] })
      const { spawn } = await import('node:child_process')
      spawn('cat').once('spawn', () => console.log('started'))`
    const args = [...process.execArgv, '--input-type=module', '-e', program]
    const child = await createNodeProcesses().spawn({ command: process.execPath, args, label })
    t.teardown(() => {
      child.kill('SIGKILL')
    })
    t.equal(await new Promise((resolve) => (child.onLine = resolve)), 'started')
    t.same(
      listLabelled(platform).filter((one) => one.label === label),
      [{ pid: child.pid, label }],
    )
  })
}

void t.test('a process exists until its last thread has exited', async (t) => {
  if (process.platform !== 'linux') return skip(t, 'needs /proc')
  // Freeing the memory delays the last thread. The loop does not yield, so the child is not reaped.
  const { pid = 0 } = spawn(process.execPath, ['-e', 'Buffer.alloc(1e8, 1); process.exit()'])
  while (processStartTicks(pid) !== undefined);
  t.same(readdirSync(`/proc/${pid}/task`), [`${pid}`])
})
