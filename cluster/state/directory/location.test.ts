import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { writeClusterFile } from '../../definition/cluster-file.ts'
import { planCluster } from '../../definition/cluster-plan.ts'
import { allClusters, dirForUp, findCluster, forgetCluster, rememberCluster } from './location.ts'
import { fakeShell } from '../../host/testing/fakes.ts'

void t.test(
  'a cluster created with --dir is found by name, or by default if it is the only one',
  async (t) => {
    const home = mkdtempSync(`${realpathSync(tmpdir())}/skedia-location-`)
    t.teardown(() => rmSync(home, { recursive: true }))
    const files = createNodeFiles()
    const shell = fakeShell({ env: { XDG_STATE_HOME: home } })
    t.throws(() => findCluster(shell, files, {}), /there is no cluster skedia/)
    const dir = `${home}/somewhere/else`
    files.makeDirectory(dir)
    const cluster = planCluster({
      name: 'blue',
      id: 'abcdef',
      token: 'secret',
      createdAt: '2026-01-01T00:00:00Z',
      skediaVersion: '',
      shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
      basePort: 6443,
      runtime: { kind: 'fake' },
      networkIndex: undefined,
    })
    writeClusterFile(files, dir, cluster)
    rememberCluster(shell, files, { dir, cluster })
    t.same(
      allClusters(shell, files).map((found) => found.dir),
      [dir],
    )
    t.equal(findCluster(shell, files, { name: 'blue' }).dir, dir)
    t.equal(findCluster(shell, files, {}).dir, dir, 'the only cluster is the default')
    t.equal(dirForUp(shell, files, { name: 'blue' }), dir)
    t.equal(dirForUp(shell, files, {}), `${home}/skedia/skedia`, 'up without a name uses the default cluster')
    files.symlink('somewhere', `${home}/link`)
    t.equal(
      findCluster(shell, files, { dir: `${home}/./link/../link/else/` }).dir,
      dir,
      'paths are canonical',
    )
    t.equal(dirForUp(shell, files, { dir: `${home}/link/new` }), `${home}/somewhere/new`)
    const sameName = { dir: `${home}/somewhere`, cluster: { ...cluster, id: '123456' } }
    writeClusterFile(files, sameName.dir, sameName.cluster)
    rememberCluster(shell, files, sameName)
    t.throws(() => findCluster(shell, files, { name: 'blue' }), /name is ambiguous/)
    forgetCluster(shell, files, sameName)
    forgetCluster(shell, files, { dir, cluster })
    t.same(allClusters(shell, files), [])
  },
)
