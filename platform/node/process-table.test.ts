import { spawnSync } from 'node:child_process'
import t from 'tap'
import { processStartTicks } from './process-table.ts'

for (const platform of new Set([process.platform, 'darwin'])) {
  void t.test(`the ${platform} implementation distinguishes running and exited processes`, async (t) => {
    const start = processStartTicks(process.pid, platform)
    t.ok(Number.isInteger(start))
    t.equal(processStartTicks(process.pid, platform), start)
    t.equal(processStartTicks(spawnSync('true').pid, platform), undefined)
  })
}
