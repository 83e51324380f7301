import t from 'tap'
import { clusterFlag, forSameCluster } from './hints.ts'

void t.test('a cluster outside the state directory is selected with --dir', async (t) => {
  t.equal(clusterFlag({ name: 'skedia', dir: '/state/skedia/skedia' }), '')
  t.equal(clusterFlag({ name: 'blue', dir: '/state/skedia/blue' }), ' --name blue')
  t.equal(clusterFlag({ name: 'skedia', dir: '/my cluster' }), " --dir '/my cluster'")
})

void t.test('cluster flags are added only to fixes that need them and have none', async (t) => {
  const others = ['skedia ls', 'skedia up --name other', 'skedia kill --help', 'df -h']
  const fixes = ['skedia start m1', ...others].map((command) => ({ command }))
  t.same(
    forSameCluster(fixes, ['pause', 'm1', '--name', 'blue']).map(({ command }) => command),
    ['skedia start m1 --name blue', ...others],
  )
  t.same(
    forSameCluster(fixes, ['store', '--name', 'm1']),
    fixes,
    "a member's --name is not mistaken for a cluster name",
  )
})
