/** The targets of the commands, on local machines with simulated pods. */
import t from 'tap'
import { E2eCluster, parseJsonOutput, testTimeoutMs } from '../cluster.ts'

const cluster = new E2eCluster('targets', 24_300)
const limits = { timeout: testTimeoutMs }

t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())

void t.test(
  'commands take roles and several targets, and heal all undoes everything',
  { ...limits },
  async (t) => {
    await cluster.create('--machines', '3', '--runtime', 'fake')
    t.match(await cluster.mustSkedia('logs', 'leader', 'scheduler'), /m\d serves/)
    t.match(await cluster.skedia('cut', 'pod/web'), { code: 64, stderr: /pods are simulated/ })
    t.match(await cluster.skedia('slow-disk', 'a1'), { code: 64, stderr: /only the store members/ })
    t.match(await cluster.mustSkedia('slow-disk', 'leader', '--delay', '2'), /2 ms longer/)
    t.match(await cluster.mustSkedia('kill', 'follower', 'apiserver', '--no-measure'), /skedia start m\d a1/)
    t.match(await cluster.skedia('kill', 'a1', '--no-measure'), {
      code: 0,
      stdout: /^[^✓]*$/,
      stderr: /nothing changed/,
    })
    t.match(await cluster.mustSkedia('heal', 'all', '--timeout', '60'), 'all faults undone')
    t.match(parseJsonOutput(await cluster.mustSkedia('heal', 'all', '--json')), { changed: false })
    const { leader } = await cluster.status()
    t.match(
      await cluster.mustSkedia('cut', `${leader}`, '--from', 'rest'),
      /partition\/1 separates[^]* 0 lost/,
    )
    t.not((await cluster.status()).leader, leader)
    await cluster.mustSkedia('heal', `${leader}`, '--timeout', '60')
  },
)

void t.test('a check of the API powers off a whole machine', { ...limits }, async (t) => {
  const flags = [
    '--faults',
    'kill',
    '--time',
    '4s',
    '--clients',
    '2',
    '--json',
    '--runs',
    `${cluster.dir}/runs`,
  ]
  const { faults } = parseJsonOutput<{ faults: readonly unknown[] }>(
    await cluster.mustSkedia('check', '--target', 'api', ...flags),
  )
  t.match(faults[3], { fault: { kind: 'power-off' }, targets: [/^n\d$/], evidence: /n\d took over/ })
})
