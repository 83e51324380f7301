/**
 * Runs the commands of the README and the guides as they are printed, from the installed tarball. The steps
 * share a cluster, so the first failure ends the run. `manual.nightly.test.ts` has the slow ones.
 */
import t, { type Test } from 'tap'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from '../cluster.ts'
import { hasKubectl } from '../user.ts'
import { ManualReader } from './reader.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const reader = new ManualReader()
t.setTimeout(3 * testTimeoutMs)
t.teardown(() => reader.close())

async function step(name: string, body: (t: Test) => Promise<unknown>): Promise<void> {
  if (t.passing()) await t.test(name, { timeout: testTimeoutMs }, body)
}

await step('the quick start', async (t) => {
  await reader.open(t)
  const follow = (heading: string) => reader.follow('docs/tutorials/quick-start.md', heading)
  await follow('Start a cluster')
  t.match(await follow('Deploy an application'), /successfully rolled out/)
  t.match(await follow('Send it a request'), /web version 1 on pod/)
  t.match(await follow('Look at the control plane'), /3 of 3 members up.*1 more machine/)
})

await step('the failover tutorial', async (t) => {
  const follow = (heading: string) =>
    reader.follow('docs/tutorials/failover.md', heading, { failing: /timeout=/ })
  t.match(
    await follow("Power off the leader's machine"),
    /lost power.* 0 lost.*NotReady in.*web version 1.*has no power/s,
  )
  t.match(await follow("Kill the store's leader"), / 0 lost.*scaled.*2 of 3 members up/s)
  t.match(await follow('Freeze it, or cut it off'), /paused.* 0 lost.*partitioned.* 0 lost/s)
  t.match(await follow('Kill the scheduler'), /pod scheduling resumed/)
  t.match(await follow('Lose the quorum'), /web +\d\/5/)
})

await step('diagnosis', async (t) => {
  t.match(await reader.follow('docs/troubleshooting.md', 'Names do not resolve'), /10\.96\.0\.1\b/)
  const running = [/ -f$/, /\S/] as const
  t.match(await reader.follow('docs/guides/nodes.md', 'The control plane as pods', { running }), /"msg"/)
  await reader.interrupt()
  await reader.waitFor('skedia status', /✓/)
  t.equal(await reader.follow('docs/guides/operations.md', 'Status'), 'true')
})

await step("the dashboard's API", async (t) => {
  await reader.follow('docs/guides/dashboard.md', 'Terminal and scripts', { running: [/-sN/, /^/] })
  t.match(await reader.waitFor('cat ~/output', /killed/), /m\d/)
  await reader.interrupt()
  await reader.run('skedia start leader')
})

await step('the profiling tutorial', async (t) => {
  t.match(
    await reader.follow('docs/tutorials/profiling.md', 'Find why writes are slow'),
    /WAL sync +\d{3}\..*WAL sync +\d\d?\./s,
  )
})

await step('a backup', async (t) => {
  await reader.follow('docs/guides/operations.md', 'Backup and restore')
  t.match(await reader.run('kubectl get deployments -o name'), /web/)
})

await step('the README', async (t) => {
  // The cluster is running and has no workload, as after `npm start`.
  await reader.run('kubectl delete deployment,service web')
  t.match(
    await reader.follow('README.md', 'Four things to try'),
    /n3 +Ready.*linearizable.*\.html.*lost power.*0 lost/s,
  )
  await reader.run('skedia start leader && skedia down --purge')
  t.notMatch(await reader.run('skedia ls'), /running/)
})

await step('the kubeconfig', async (t) => {
  await reader.follow('docs/guides/configuration.md', 'Add the cluster to your kubeconfig')
  t.match(await reader.run('unset KUBECONFIG; kubectl get nodes'), /n1 +Ready/)
  await reader.run('skedia down --purge')
})

await step('a standalone store', async (t) => {
  const running = [/^npx/, /leader/] as const
  t.match(
    await reader.follow('docs/guides/etcd.md', 'Run one member', { running }),
    /world.*d29ybGQ=.*"true"/s,
  )
})
