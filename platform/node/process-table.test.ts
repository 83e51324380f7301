import { spawnSync } from 'node:child_process'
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
