import { spawnSync } from 'node:child_process'
import t from 'tap'

t.setTimeout(300_000)

t.test('members in network namespaces feel both a kernel rule and their fault port', async (t) => {
  const flags = ['--target', 'skedia', '--base-port', '16500', '--faults', 'partition,delay', '--time', '6s']
  const args = ['bin/skedia.js', 'check', ...flags, '--seed', '1', '--runs', t.testdir()]
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  t.equal(status, 0, stdout + stderr)
  t.match(stdout + stderr, /in network namespaces.*packets dropped.*frames delayed/s)
})
