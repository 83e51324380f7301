/** A StatefulSet with one etcd member on each of three nodes, while a node fails and returns. */
import t from 'tap'
import { manifest, WorkloadScenario, scenarioTimeout } from './scenario.ts'

const outOfService = 'node.kubernetes.io/out-of-service=nodeshutdown:NoExecute'

t.setTimeout(scenarioTimeout.timeout)

void t.test('a StatefulSet survives a node failure', { ...scenarioTimeout }, async (t) => {
  const scenario = await WorkloadScenario.start(t, {
    name: 'node-death',
    basePort: 13_360,
    nodes: 3,
    image: 'etcd',
  })
  if (scenario === undefined) return
  const { cluster } = scenario
  const put = (key: string) =>
    scenario.until(/OK/, () => scenario.exec('etcd-0', `etcdctl --endpoints=http://etcd:2379 put ${key} yes`))
  await scenario.kubectl(`apply -f ${manifest('etcd')}`)
  await scenario.rolledOut('statefulset/etcd')
  await put('before')

  const node = await scenario.kubectl('get pod etcd-2 -o jsonpath={.spec.nodeName}')
  await cluster.mustSkedia('kill', node, '--power-off', '--no-measure')
  await scenario.wait(`node/${node}`, 'condition=Ready=Unknown')
  await scenario.until(/^etcd-[01] etcd-[01]$/, () =>
    scenario.kubectl('get endpoints etcd -o jsonpath={..addresses[*].targetRef.name}'),
  )
  await put('during')

  await scenario.kubectl(`taint node ${node} ${outOfService}`)
  await scenario.wait('pod/etcd-2', 'condition=PodScheduled=False')
  t.match(
    await cluster.mustSkedia('why', 'etcd-2'),
    new RegExp(`${node} +TaintToleration`),
    "the new pod waits for its volume's node",
  )

  await cluster.mustSkedia('start', node)
  await scenario.kubectl(`taint node ${node} ${outOfService}-`)
  await scenario.wait('pod/etcd-2', 'condition=Ready')
  await scenario.until(/^before\s+during$/, () =>
    scenario.exec('etcd-2', 'etcdctl get "" --prefix --keys-only --consistency=s'),
  )
  t.match(
    await scenario.kubectl('logs etcd-2'),
    /restarting (local )?member/,
    'it started from its own volume',
  )
})
