import t from 'tap'
import { clusterFlag, forSameCluster } from './hints.ts'

void t.test('a cluster outside of the state directory is named by its directory', async (t) => {
  t.equal(clusterFlag({ name: 'skedia', dir: '/state/skedia/skedia' }), '')
  t.equal(clusterFlag({ name: 'blue', dir: '/state/skedia/blue' }), ' --name blue')
  t.equal(clusterFlag({ name: 'skedia', dir: '/my cluster' }), " --dir '/my cluster'")
})

void t.test('only a fix that needs a cluster and names none gets the flags', async (t) => {
  const others = ['skedia ls', 'skedia up --name other', 'skedia kill --help', 'df -h']
  const fixes = ['skedia start m1', ...others].map((command) => ({ command }))
  t.same(
    forSameCluster(fixes, ['pause', 'm1', '--name', 'blue']).map(({ command }) => command),
    ['skedia start m1 --name blue', ...others],
  )
  t.same(
    forSameCluster(fixes, ['store', '--name', 'm1']),
    fixes,
    "a member's --name is not taken for a cluster name",
  )
})
