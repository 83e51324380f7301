/** The cluster of `npm start`: its layout, its mirror pods, and the loss of each machine. */
import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { E2eCluster, testTimeoutMs as timeout } from './cluster.ts'
import { controlPlaneLayout, loseEachMachine, tolerantLayout } from './local-machines.ts'
import { E2eUser } from './user.ts'

const cluster = new E2eCluster('local-machines', 18_200)
const user = new E2eUser(cluster)
t.setTimeout(2 * timeout)
t.before(() => cluster.create('--default-machines=3', '--timeout=200'))
t.teardown(() => {
  user.close()
  return cluster.purge()
})

t.test('each Node has the role control-plane, and no taint for it', { timeout }, async (t) => {
  const { items } = await user.client.resource(nodes).list()
  t.same(
    items.map(({ metadata }) => metadata.labels?.['node-role.kubernetes.io/control-plane']),
    ['', '', ''],
  )
  t.notMatch(JSON.stringify(items.map(({ spec }) => spec.taints)), /node-role/)
})

t.test('the first leaders share a machine', { timeout }, async (t) => {
  // Read the first leaders from the election records, because a busy host may have had further elections by
  // now.
  const firstOf = (prefix: string) =>
    [1, 2, 3].find((number) => {
      const path = `${clusterPaths(cluster.dir).elections}/${prefix}${number}.jsonl`
      return existsSync(path) && readFileSync(path, 'utf8').includes('"step":"acquired","term":1,')
    })
  t.type(firstOf('c'), 'number')
  t.equal(firstOf('s'), firstOf('c'))
  const { leader, members } = await cluster.status()
  t.ok(leader === `m${firstOf('c')}` || members.some(({ term }) => Number(term) > 1))
})

t.test('any one of three machines can be lost', { timeout }, async (t) => {
  t.same(await user.readyNodes(), ['n1', 'n2', 'n3'])
  t.equal(await tolerantLayout(cluster), controlPlaneLayout(1, 2, 3))
  await loseEachMachine(t, cluster)
})

t.test('a mirror pod is on its machine, with its flags and restarts', { timeout }, async (t) => {
  const { spec } = await cluster.waitFor('the restart of m2 in its pod', timeout / 3, async () => {
    const pod = await user.client.resource(pods, 'kube-system').get('store-m2')
    return pod.status.containerStatuses?.[0]?.restartCount === 1 && pod
  })
  t.equal(spec.nodeName, 'n2')
  t.match(
    spec.containers[0]?.command?.join(' '),
    /^skedia store --name=m2 .*--initial-cluster-token=REDACTED/,
  )
})

t.test('Ctrl-C during up --detach stops the cluster, and says so', { timeout }, async (t) => {
  await cluster.mustSkedia('down')
  const up = await cluster.spawn(process.execPath, [
    'bin/skedia.js',
    'up',
    '--detach',
    `--name=${cluster.name}`,
  ])
  let output = ''
  up.onLine = (line) => {
    output += line
    if (/ network /.test(line)) up.kill('SIGINT')
  }
  t.equal((await up.exited).code, 130)
  t.match(output, /stopped cluster .* before it was Ready/)
  t.match((await cluster.skedia('status')).stderr, /E_NOT_RUNNING/)
})
