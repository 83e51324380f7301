import t from 'tap'
import { E2eCluster, testTimeoutMs } from '../e2e/cluster.ts'

const cluster = new E2eCluster('check', 16_200)

t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())

t.test(
  'a running cluster holds under a partition and a kill, and is whole afterwards',
  { timeout: testTimeoutMs },
  async (t) => {
    await cluster.create('--nodes', '0', '--apiservers', '1', '--runtime', 'fake')
    const runs = `${cluster.dir}/runs`
    const told = await cluster.mustSkedia(
      'check',
      '--faults',
      'partition,kill',
      '--time',
      '6s',
      '--clients',
      '6',
      '--report',
      '--runs',
      runs,
    )
    t.match(told, /partition m\d .* frames lost.*kill m\d .* fell silent.*✓ held/s)
    const status = JSON.parse(await cluster.mustSkedia('status', '-o', 'json'))
    t.same(status.impairments, [])
    t.match(status.members, [{ pid: Number }, { pid: Number }, { pid: Number }])
    t.match(await cluster.run(process.execPath, ['bin/skedia.js', 'replay', `${runs}/latest`]), {
      code: 0,
      stdout: /is leader in term/,
    })
    await cluster.mustSkedia('kill', 'm1', '--no-measure')
    t.match(await cluster.skedia('check'), { code: 2, stderr: /m1 is down/ })
  },
)
