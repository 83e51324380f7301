/** The loss of the supervisor itself. */
import t from 'tap'
import { nightly } from '../../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from '../cluster.ts'

const cluster = new E2eCluster('supervisor', 15_600)
const { processes } = cluster.platform
const options = { timeout: testTimeoutMs }
const signal = (name: string, signalName: string) => processes.kill(cluster.pids().get(name) ?? 0, signalName)
const components = () => [...cluster.pids()].filter(([name]) => /\d/.test(name))

t.setTimeout(2 * testTimeoutMs)
t.teardown(() => cluster.purge())

/** Signals a process, and waits until `replaced` has a new pid. */
async function replace(name: string, signalName: string, replaced = name): Promise<void> {
  const before = cluster.pids().get(replaced)
  signal(name, signalName)
  await cluster.waitFor(
    `a new ${replaced}`,
    60_000,
    async () => (cluster.pids().get(replaced) ?? before) !== before,
  )
}

void t.test(
  'a killed or frozen supervisor is replaced, and its processes and faults stay',
  { ...options },
  async (t) => {
    await cluster.create('--minimal', '--runtime=fake')
    await cluster.mustSkedia('kill', 'p1')
    await cluster.mustSkedia('pause', 'n1')
    await cluster.mustSkedia('cut', 's1')
    const before = components()
    await replace('watchdog', 'SIGKILL')
    for (const signalName of ['SIGKILL', 'SIGSTOP']) {
      await replace('supervisor', signalName, 'watchdog')
      t.same(components(), before, `no process restarts after ${signalName}`)
    }
    const faults = (await cluster.status()).problems.filter(({ message }) =>
      /^(p1 is down|the kubelet of n1 is paused|s1 is partitioned)$/.test(message),
    )
    t.equal(faults.length, 3)
    for (const { fixes } of faults) {
      const [, command = '', name = ''] = fixes[0]?.command.split(' ') ?? []
      await cluster.mustSkedia(command, name)
    }
    await replace('c1', 'SIGKILL')
  },
)

void t.test('down ends every process, even if the supervisor is frozen', { ...options }, async (t) => {
  const pids = [...cluster.pids().values()]
  signal('supervisor', 'SIGSTOP')
  await cluster.mustSkedia('down')
  t.same(
    pids.filter((pid) => processes.find(pid)),
    [],
  )
  t.match(await cluster.skedia('status'), { code: 69 })
})

void t.test(
  'a watchdog and down end a paused process that is not in the record',
  { ...options },
  async (t) => {
    await cluster.up()
    const { files } = cluster.platform
    const record = `${cluster.dir}/run/processes.json`
    /**
     * Pauses a process and removes its pid from `processes.json`, as happens when the process restarts while
     * the disk is full.
     */
    const pauseAndForget = (name: string): number => {
      const pid = cluster.pids().get(name) ?? 0
      signal(name, 'SIGSTOP')
      files.write(record, files.readText(record).replace(`"pid":${pid},`, '"pid":0,'))
      return pid
    }
    const first = pauseAndForget('p1')
    await replace('supervisor', 'SIGKILL', 'watchdog')
    t.equal(processes.find(first), undefined)
    const second = pauseAndForget('p1')
    signal('watchdog', 'SIGSTOP')
    const supervisor = cluster.pids().get('supervisor') ?? 0
    signal('supervisor', 'SIGKILL')
    await cluster.waitFor('the supervisor to exit', 60_000, async () => !processes.find(supervisor))
    t.match(processes.find(second), { state: 'T' })
    await cluster.mustSkedia('down')
    t.equal(processes.find(second), undefined)
  },
)

void t.test(
  'without a watchdog, status names a frozen supervisor and no process outlives it',
  { ...options, ...nightly },
  async (t) => {
    await cluster.up()
    const pids = [...cluster.pids().values()]
    signal('watchdog', 'SIGSTOP')
    signal('supervisor', 'SIGSTOP')
    const { stderr } = await cluster.skedia('status')
    await cluster.run('sh', ['-c', `${/kill -CONT \d+/.exec(stderr)}`])
    t.match(await cluster.skedia('status'), { code: 0 })
    signal('supervisor', 'SIGKILL')
    signal('watchdog', 'SIGKILL')
    await cluster.waitFor(
      'all processes to exit',
      60_000,
      async () => !pids.some((pid) => processes.find(pid)),
    )
  },
)
