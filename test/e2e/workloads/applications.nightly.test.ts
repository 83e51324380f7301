/** Common workloads on two nodes with real containers. */
import t, { type Test } from 'tap'
import { manifest, WorkloadScenario, scenarioTimeout } from './scenario.ts'

t.setTimeout(2 * scenarioTimeout.timeout)

void t.test('applications', { timeout: 2 * scenarioTimeout.timeout }, async (t) => {
  const scenario = await WorkloadScenario.start(t, {
    name: 'applications',
    basePort: 13_240,
    nodes: 2,
    image: 'redis',
  })
  if (scenario === undefined) return
  await scenario.kubectl(`apply -f ${manifest('guestbook')} -f ${manifest('visitor')}`)
  await scenario.wait('pod/visitor', 'condition=Ready')
  const claims = {
    "a web application's database keeps its data on a claim": databaseOnClaim,
    'a CronJob reaches the database on the minute': cronJob,
    'a policy denies all but the web tier': denyingPolicy,
    "a chart in Bitnami's style runs without root on a read-only file system": chart,
    'an autoscaler follows real load up and down': autoscaler,
  }
  for (const [name, run] of Object.entries(claims))
    await t.test(name, { ...scenarioTimeout }, (t) => run(t, scenario))
})

function visit(scenario: WorkloadScenario, guest = ''): Promise<string> {
  return scenario.exec('visitor', `timeout 10 wget -qO- http://guestbook/?${guest}`)
}

async function databaseOnClaim(t: Test, scenario: WorkloadScenario): Promise<void> {
  await scenario.kubectl(`apply -f ${manifest('claim')}`)
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'redis' } }]
  await scenario.kubectl(
    'patch deploy/redis --type=merge -p',
    JSON.stringify({ spec: { template: { spec: { volumes } } } }),
  )
  await scenario.rolledOut('deploy/redis')
  await scenario.until(/ada/, () => visit(scenario, 'ada'))
  await scenario.kubectl('rollout restart deploy/redis')
  await scenario.rolledOut('deploy/redis')
  t.equal(await scenario.until(/^guests:/, () => visit(scenario)), 'guests: ada', 'the next pod has the data')
  const why = await scenario.cluster.mustSkedia('why', await scenario.kubectl('get pod -l app=redis -o name'))
  t.match(why, /n[12] +VolumeBinding +node\(s\)/, 'the volume kept it off the other node')
}

async function cronJob(t: Test, scenario: WorkloadScenario): Promise<void> {
  await scenario.kubectl(
    'create cronjob count --image=skedia.local/redis:1',
    '--schedule=* * * * *',
    '--',
    'redis-cli',
    '-h',
    'redis',
    'ping',
  )
  await scenario.wait('cronjob/count', 'jsonpath={.status.lastSuccessfulTime}')
  t.match(await scenario.kubectl('get cronjob/count -o jsonpath={.status.lastScheduleTime}'), /:00Z$/)
  const [job] = (await scenario.kubectl('get jobs --field-selector=status.successful=1 -o name')).split('\n')
  t.equal(await scenario.kubectl(`logs ${job}`), 'PONG')
  await scenario.kubectl('delete cronjob/count --cascade=foreground')
  t.equal(await scenario.kubectl('get jobs -o name'), '')
}

async function denyingPolicy(t: Test, scenario: WorkloadScenario): Promise<void> {
  const ping = () => scenario.exec('visitor', 'timeout 5 redis-cli -h redis ping || echo denied')
  await scenario.until(/PONG/, ping)
  await scenario.kubectl(`apply -f ${manifest('policy')}`)
  await scenario.until(/denied/, ping)
  t.match(await visit(scenario, 'grace'), /grace/, 'the web tier still gets through')
  t.equal(await ping(), 'denied')
  await scenario.kubectl(`delete -f ${manifest('policy')}`)
  await scenario.until(/PONG/, ping)
}

async function chart(t: Test, scenario: WorkloadScenario): Promise<void> {
  await scenario.kubectl(`apply -f ${manifest('chart')}`)
  await scenario.rolledOut('statefulset/cache-master')
  const ask = (command: string) =>
    scenario.exec('visitor', `timeout 10 redis-cli -h cache-master-0.cache-headless ${command}`)
  await scenario.until(/NOAUTH/, () => ask('get k'))
  t.equal(await ask('-a sesame set k kept'), 'OK')
  t.match(
    await scenario.exec('cache-master-0', 'id -u; touch /www/x 2>&1; touch /tmp/x && echo written'),
    /^1001\n.*Read-only file system\nwritten$/,
  )
  await scenario.kubectl('rollout restart statefulset/cache-master')
  await scenario.rolledOut('statefulset/cache-master')
  await scenario.until(/^kept$/, () => ask('-a sesame get k'))
  await scenario.wait('pdb/cache-master', 'jsonpath={.status.disruptionsAllowed}=1')
  await scenario.kubectl(`delete -f ${manifest('chart')}`)
  t.match(await scenario.kubectl('get pvc data-cache-master-0'), /Bound/, 'the claim outlives the release')
}

async function autoscaler(t: Test, scenario: WorkloadScenario): Promise<void> {
  await scenario.kubectl(`apply -f ${manifest('autoscaler')}`)
  await scenario.wait('hpa/worker', 'condition=ScalingActive')
  await scenario.kubectl(
    'run load --image=skedia.local/web:1 --command -- sh -c',
    'trap exit TERM; while :; do timeout 20 wget -qO- http://worker/ || sleep 1; done',
  )
  await scenario.wait('deploy/worker', 'jsonpath={.status.readyReplicas}=3')
  t.match(await scenario.kubectl('describe hpa/worker'), /New size: 3; reason: cpu resource utilization/)
  await scenario.kubectl('delete pod/load --now')
  await scenario.wait('deploy/worker', 'jsonpath={.status.replicas}=1')
  t.match(await scenario.kubectl('describe hpa/worker'), /New size: 1; reason: All metrics below target/)
}
