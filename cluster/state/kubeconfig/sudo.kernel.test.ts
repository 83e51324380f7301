/** Needs root, to own files as two users. */
import { chmodSync, chownSync, mkdirSync, mkdtempSync, symlinkSync } from 'node:fs'
import t from 'tap'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { writeClusterFile } from '../../definition/cluster-file.ts'
import { planCluster } from '../../definition/cluster-plan.ts'
import { stateHome } from '../directory/location.ts'
import { fakeShell } from '../../host/testing/fakes.ts'
import { writeClientCopy } from './client-copy.ts'

const nobody = 65_534
const files = createNodeFiles()
const cluster = planCluster({
  name: 'blue',
  id: 'abc123',
  token: 't',
  createdAt: '',
  skediaVersion: '',
  shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
  basePort: 6443,
  runtime: { kind: 'fake' },
  networkIndex: undefined,
})

/** Root's cluster in `dir`, and a user whose XDG_STATE_HOME sudo has preserved. */
function setUp(...userDirectories: readonly string[]) {
  const dir = mkdtempSync('/tmp/skedia-sudo-')
  t.teardown(() => files.removeTree(dir))
  chmodSync(dir, 0o755)
  mkdirSync(`${dir}/run`)
  writeClusterFile(files, dir, cluster)
  const state = `${dir}/state`
  for (const path of ['', ...userDirectories]) {
    mkdirSync(`${state}/${path}`)
    chownSync(`${state}/${path}`, nobody, nobody)
  }
  return {
    dir,
    state,
    shell: fakeShell({ env: { SUDO_UID: `${nobody}`, SUDO_GID: `${nobody}`, XDG_STATE_HOME: state } }),
  }
}

void t.test("root avoids the user's state directory unless it already has a cluster there", async (t) => {
  const { shell, state } = setUp('skedia', 'skedia/blue')
  t.equal(stateHome(shell, files), '/root/.local/state/skedia')
  mkdirSync(`${state}/skedia/old`)
  t.equal(stateHome(shell, files), `${state}/skedia`)
})

void t.test("the copy does not replace the user's own cluster of the same name", async (t) => {
  const { dir, shell, state } = setUp('skedia', 'skedia/blue')
  for (const start of ['first', 'second'])
    t.equal(writeClientCopy(shell, files, { dir, cluster })?.dir, `${state}/skedia/blue-sudo`, start)
  t.same(files.list(`${state}/skedia/blue`), [])
  t.has(files.stat(`${state}/skedia/blue-sudo/cluster.json`), { uid: nobody, mode: 0o600 })
})

void t.test('a symlink does not make root write where the user cannot', async (t) => {
  const { dir, shell, state } = setUp()
  mkdirSync(`${dir}/protected`)
  chmodSync(`${dir}/protected`, 0o775)
  symlinkSync(`${dir}/protected`, `${state}/skedia`)
  t.throws(() => writeClientCopy(shell, files, { dir, cluster }), { code: 'EACCES' })
  t.same(files.list(`${dir}/protected`), [])
  t.equal(process.geteuid?.(), 0)
})

void t.test('the ids change a fixed number of times, not for each file', async (t) => {
  const { dir, shell } = setUp()
  const calls = t.intercept(process, 'seteuid')
  writeClientCopy(shell, files, { dir, cluster })
  t.equal(calls().length, 3, 'for the home, the directory and the files')
})
