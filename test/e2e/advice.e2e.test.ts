/** Printed advice is pasted into a shell that has no `skedia` on its PATH. */
import t from 'tap'
import { E2eCluster, testTimeoutMs } from './cluster.ts'

const cluster = new E2eCluster('advice', 26_900)
const shell = (line: string) => cluster.run('sh', ['-c', `unset npm_command npm_config_user_agent; ${line}`])

t.setTimeout(testTimeoutMs)
t.before(() => cluster.purge())
t.teardown(() => cluster.purge())

void t.test('advice runs as it is printed', { timeout: testTimeoutMs }, async (t) => {
  const flags = ['--name', cluster.name, '--base-port', '26900', '--minimal', '--runtime', 'fake']
  const up = await cluster.spawn(process.execPath, ['bin/skedia.js', 'up', ...flags])
  let output = ''
  up.onLine = (line) => (output += `${line}\n`)
  await cluster.waitFor('the banner', 120_000, async () => output.includes('export KUBECONFIG'))
  const cases = [
    ['npx --offline skedia', ['kill s1 --no-measure'], /bring it back: +(npx .*)/],
    ['node bin/skedia.js', ['pause s1 --no-measure', 'status'], /fix +(.* resume .*)/],
    ['node bin/skedia.js', ['kill s1 --no-measure', 'pause s1 --no-measure'], /fix +(.*?) {3}/],
  ] as const
  for (const [program, commands, pattern] of cases) {
    const typed = await shell(commands.map((one) => `${program} ${one} --name ${cluster.name}`).join('; '))
    const advice = pattern.exec(typed.stdout + typed.stderr)?.[1] ?? 'false'
    t.match(await shell(advice), { code: 0 }, advice)
    t.match(
      (await cluster.status()).processes.find(({ name }) => name === 's1'),
      { ready: true },
    )
  }
  await cluster.purge()
  await cluster.waitFor('the last line', 30_000, async () => output.includes('stopped in'))
  t.notMatch(output, 'all data kept', 'after a purge')
})
