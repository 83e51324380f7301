import { spawnSync } from 'node:child_process'
import t from 'tap'

t.setTimeout(300_000)

t.test('serializable reads of real members are found to be stale, also in a replay', async (t) => {
  const runs = t.testdir()
  const skedia = (...args: string[]) =>
    spawnSync(process.execPath, ['bin/skedia.js', ...args], { encoding: 'utf8' })
  const members = ['--target', 'skedia', '--no-namespaces', '--base-port', '19870']
  const plan = ['--reads', 'serializable', '--faults', 'partition', '--time', '8s', '--seed', '1']
  const found = { status: 1, stdout: /must see that write, but it read the older/ }
  t.match(skedia('check', ...members, ...plan, '--runs', runs), found)
  t.match(skedia('replay', `${runs}/latest`), found)
  t.match(skedia('check', '--target', 'api', ...plan), { status: 64 })
})
