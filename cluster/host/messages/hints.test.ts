import t from 'tap'
import { clusterFlag, forSameCluster, skediaCommandOf, withProgram } from './hints.ts'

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

void t.test('the program is one that the shell of the user can find', async (t) => {
  const programWith = (env: Record<string, string>) =>
    skediaCommandOf({ env, entry: '/a b/skedia.js' }, { exists: (path) => path === '/opt/skedia' })
  t.equal(programWith({ PATH: '/bin:/opt' }), 'skedia')
  t.equal(programWith({ PATH: '/bin' }), "node '/a b/skedia.js'")
  t.equal(programWith({ PATH: '/opt', npm_command: 'exec' }), 'npx skedia')
  t.equal(programWith({ npm_config_user_agent: 'pnpm/9.0.0 npm/?' }), 'pnpm exec skedia')
})

void t.test('the commands of a line get the program, and their arguments do not', async (t) => {
  const rewritten = withProgram('skedia down --name skedia --purge && sudo skedia up', 'npx skedia')
  t.equal(rewritten, 'npx skedia down --name skedia --purge && sudo npx skedia up')
  for (const command of [rewritten, 'skedia join 192.0.2.1', 'kubectl -n skedia get pods'])
    t.equal(withProgram(command, 'npx skedia'), command)
})
