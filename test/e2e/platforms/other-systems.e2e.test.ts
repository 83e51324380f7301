/**
 * Skedia on a simulated macOS and Windows. Node reports that system, and the PATH has no GNU or Linux tools.
 * This cannot show what differs in the kernel.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { nightly, skipFile } from '../../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from '../cluster.ts'
import { hasKubectl } from '../user.ts'
import { shellWith, takeTour } from './tour.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')
if (!hasKubectl()) skipFile(t, 'needs kubectl')

const directory = mkdtempSync(`${tmpdir()}/skedia-systems-`)
mkdirSync(`${directory}/bin`)
symlinkSync(process.execPath, `${directory}/bin/node`)
for (const name of ['env', 'kubectl', 'sh'])
  symlinkSync(
    execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim(),
    `${directory}/bin/${name}`,
  )
const pretending = (system: string) =>
  shellWith(directory, {
    PATH: `${directory}/bin`,
    NODE_OPTIONS: `--import=${new URL('./pretend.fixture.js', import.meta.url).href}`,
    SKEDIA_PRETEND: system,
  })
const mac = pretending('darwin')
const windows = pretending('win32')
const limits = { timeout: testTimeoutMs }

t.setTimeout(2 * testTimeoutMs)
t.teardown(() => rmSync(directory, { recursive: true }))

await t.test(
  'on macOS, a cluster simulates pods, survives its leader and needs no image',
  { ...limits },
  async (t) => {
    t.match(await takeTour(t, mac, '--base-port 29500'), /darwin.*real containers need Linux/s)
    for (const command of ['load web.tar', 'import web:1'])
      t.match(await mac(`skedia image ${command} 2>&1`), /nothing was loaded/)
    t.match(await mac('skedia image prune'), /nothing to remove/)
  },
)

await t.test('on macOS, the tests of Linux features are skipped', { ...limits, ...nightly }, async (t) => {
  const files = [
    'kubelet/runtime/oci/open-inside',
    'kubelet/volumes/linux-volume-host',
    'kubelet/volumes/node-storage',
    'cluster/images/image-import',
    'lib/platform/node/network/clients',
  ]
  for (const file of files) t.match(await mac(`node dist/${file}.test.js`), /# SKIP needs Linux/, file)
})

await t.test('on Windows, the setup, up and startCluster() point to WSL2', { ...limits }, async (t) => {
  const start = `node --input-type=module -e "await (await import('skedia')).startCluster()"`
  for (const script of ['node tools/setup.mjs', 'skedia up', start])
    await t.rejects(windows(script), /WSL2/, script)
})
