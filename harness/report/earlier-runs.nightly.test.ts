/** Runs that release 0.2.0 saved can still be replayed. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { buildSync } from 'esbuild'
import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { buildRelease, release020 } from '../../test/e2e/earlier-release.ts'

t.setTimeout(1_800_000)

const cwd = mkdtempSync(`${tmpdir()}/skedia-earlier-runs-`)
const old = buildRelease(release020, cwd)
t.teardown(() => rmSync(cwd, { recursive: true }))
if (old === undefined) skipFile(t, 'needs the git history')

// The simulation is not part of a release's bundle.
buildSync({
  absWorkingDir: cwd,
  entryPoints: ['harness/sim/main.ts', 'harness/sim/worker.ts'],
  outdir: 'dist/harness/sim',
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  logLevel: 'error',
})

const simulation = ['dist/harness/sim/main.js', '--seeds', '1', '--jobs', '1', '--report']
const commands = {
  'a check of real members': [`${old}`, 'check', '--target', 'skedia', '--time', '10s', '--report'],
  'a simulation of the store': [...simulation, '--store'],
  'a simulation of the control plane': simulation,
}

for (const [name, args] of Object.entries(commands)) {
  t.test(`${name} is replayed`, { timeout: 600_000 }, async (t) => {
    rmSync(`${cwd}/runs`, { recursive: true, force: true })
    execFileSync(process.execPath, args, { cwd, stdio: 'pipe' })
    const saved = readFileSync(`${cwd}/runs/latest/run.json`, 'utf8')
    const replay = [resolve('bin/skedia.js'), 'replay', 'runs/latest']
    t.match(spawnSync(process.execPath, replay, { cwd, encoding: 'utf8' }), { status: 0, stdout: /✓/ })
    t.equal(readFileSync(`${cwd}/runs/latest/run.json`, 'utf8'), saved)
  })
}
