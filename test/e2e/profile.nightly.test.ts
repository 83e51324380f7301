/** Every clinic tool and every built-in load. The acceptance test covers a flame graph of the leader. */
import t from 'tap'
import { storeScenarios } from '../../cluster/observer/profiling/store-workloads.ts'
import { requireChromium } from '../../cluster/dashboard/testing/browser.ts'
import { shownBy } from './clinic-page.ts'
import { E2eCluster } from './cluster.ts'

requireChromium()
const cluster = new E2eCluster('profile', 28_700)
t.before(() => cluster.create('--members=1', '--apiservers=1', '--runtime=fake'))
t.teardown(() => cluster.purge())

const cases = [
  ['leader', 'doctor', /event-loop delay +\d.*GC pause.*doctor has found \w/s, /Detected \w/],
  ['leader', 'flame', /per request.*WAL/s, /\/(raft|store)\/[\w/-]+\.ts/],
  ['a', 'heapprofiler', /kB allocated per request.*codecs/s, /\/api(server)?\/[\w/-]+\.ts/],
  ['c', 'flame', /per operation.*controllers/s, /\/(controllers|client)\/[\w/-]+\.ts/],
  ['s', 'flame', /per operation.*scheduling/s, /\/(scheduler|client)\/[\w/-]+\.ts/],
] as const

for (const [prefix, tool, printed, shown] of cases) {
  t.test(`${tool} reports on ${prefix} without restarting it`, { timeout: 600_000 }, async (t) => {
    const { processes } = await cluster.status()
    const target =
      processes.find((row) => row.name.startsWith(prefix) && row.leading !== false)?.name ?? prefix
    const result = await cluster.skedia(
      'profile',
      target,
      `--tool=${tool}`,
      '--time=4s',
      '--clients=4',
      `--out=${t.testdir()}`,
    )
    t.equal(result.code, 0, result.stderr)
    t.notMatch(result.stderr, ' ! ')
    t.match(result.stderr, printed)
    t.match(await shownBy(result.stdout.trim()), shown)
    t.same(
      (await cluster.status()).processes.map(({ pid }) => pid),
      processes.map(({ pid }) => pid),
    )
  })
}

t.test('each load of the store runs without a failure', { timeout: 600_000 }, async (t) => {
  const flags = ['--tool=cpu-prof', '--time=1s', '--clients=2', `--out=${t.testdir()}`]
  for (const scenario of storeScenarios) {
    const result = await cluster.skedia('profile', `--scenario=${scenario}`, ...flags)
    t.match(result, { code: 0, stdout: /\.cpuprofile\n$/ })
    t.notMatch(result.stderr, ' ! ')
  }
})

t.test('an unknown or stopped target is refused', async (t) => {
  t.match(await cluster.skedia('profile', 'x9'), { stderr: /E_NO_PROCESS/ })
  await cluster.mustSkedia('kill', 'n1', '--no-measure')
  t.match(await cluster.skedia('profile', 'n1'), { stderr: /E_NOT_RUNNING/ })
})

t.test('npm run profile takes a protocol and the length of its list', { timeout: 600_000 }, async (t) => {
  const args = [
    'dist/test/bench/main.js',
    'profile',
    '--top=1',
    '--grpc',
    '--tls',
    '--seconds=2',
    `--dir=${t.testdir()}`,
  ]
  t.match(await cluster.run(process.execPath, args), {
    code: 0,
    stdout: / 0 failed.*leader s\d:\nbusy [^\n]*\n[^\n]*\n\nµs.*WAL/s,
  })
})
