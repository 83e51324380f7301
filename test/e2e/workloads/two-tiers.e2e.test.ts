/** A web tier reaches Redis by its Service name, and the scheduler explains its decisions. */
import t from 'tap'
import { parseJsonOutput } from '../cluster.ts'
import { manifest, WorkloadScenario, scenarioTimeout } from './scenario.ts'

t.setTimeout(scenarioTimeout.timeout)

void t.test('two tiers', { ...scenarioTimeout }, async (t) => {
  const flags = [`--scheduler-config=${manifest('scheduler')}`]
  const scenario = await WorkloadScenario.start(t, {
    name: 'two-tiers',
    basePort: 13_120,
    nodes: 1,
    image: 'redis',
    flags,
  })
  if (scenario === undefined) return
  await scenario.kubectl(`apply -f ${manifest('guestbook')} -f ${manifest('unplaced')}`)
  await scenario.rolledOut('deploy/guestbook')
  await scenario.until(/^guests:$/, () =>
    scenario.exec('deploy/redis', 'timeout 10 wget -qO- http://guestbook/'),
  )
  t.equal(await scenario.exec('deploy/redis', 'wget -qO- http://guestbook.default.svc/?ada'), 'guests: ada')
  t.equal(
    await scenario.exec('deploy/redis', 'redis-cli smembers guests'),
    'ada',
    'the entry went through both tiers',
  )

  const { cluster } = scenario
  await scenario.until(/NodesConsidered .* pack +n1 was refused by NodeResourcesFit/, () =>
    scenario.kubectl('describe pod huge'),
  )
  t.match(
    await cluster.mustSkedia('why', 'huge'),
    /Decided by pack at .*n1 +NodeResourcesFit +Insufficient cpu/s,
  )
  t.match(await scenario.kubectl('get pod gated'), /SchedulingGated/)
  t.match(parseJsonOutput(await cluster.mustSkedia('why', 'pod/gated', '--json')), {
    gates: ['example.com/later'],
    recordedAt: undefined,
    explanation: { fitting: [{ node: 'n1' }] },
  })
  t.match(await cluster.skedia('why', 'nobody'), { code: 1, stderr: /"nobody" not found.*E_POD/s })
})
