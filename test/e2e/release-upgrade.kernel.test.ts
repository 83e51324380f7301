/** A cluster that runs an earlier release's own code is upgraded under writes. */
import t, { type Test } from 'tap'
import { termRecordOf } from '../../lib/api/coordination/leader-term.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { nightly, skip } from '../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from './cluster.ts'
import { buildRelease, release040, release090 } from './earlier-release.ts'
import { E2eLan, serveFrom } from './machines.ts'
import { responsesOf, runningContainerIds } from './user.ts'
import { WriteLoad } from './write-load.ts'

const timeout = 2 * testTimeoutMs
t.setTimeout(2 * timeout)

void t.test('a cluster of the previous release keeps its writes and pods', { timeout }, (t) =>
  upgradeFrom(t, release090),
)
void t.test('so does one of 0.4.0, whose leaders could not fence', { timeout, ...nightly }, (t) =>
  upgradeFrom(t, release040),
)

async function upgradeFrom(t: Test, commit: string): Promise<void> {
  const old = buildRelease(commit, t.testdir())
  if (old === undefined) return skip(t, 'needs the git history')
  const lan = new E2eLan()
  const load = new WriteLoad()
  t.teardown(() => load.stop().then(() => lan.close()))
  const machine = await lan.addMachine()
  const { address, dir, name } = machine
  const up = [old, 'up', '--detach', '--advertise-address', address, '--dir', dir, '--name', name]
  t.match(await machine.run(process.execPath, up), { code: 0 })
  const url = await serveFrom(machine, 'n1')
  await machine.waitFor('the Service', 60_000, () => responsesOf(machine, url, 1))
  const containers = await runningContainerIds(machine)
  load.start(() => machine.user.client)
  await machine.mustSkedia('upgrade')
  const { client } = machine.user
  for (const lease of ['kube-scheduler', 'kube-controller-manager'])
    await machine.waitFor(
      `${lease} to fence its writes`,
      90_000,
      async () => termRecordOf(await client.resource(leases, 'kube-system').get(lease))?.renewsWithinMs,
    )
  await load.stop()
  t.same(await load.lost(client), [])
  t.same(await runningContainerIds(machine), containers)
  await machine.mustSkedia('cut', 'pod/web')
  await machine.mustSkedia('heal', 'all')
  await machine.waitFor('the Service again', 60_000, () => responsesOf(machine, url, 1))
  const own = client.resource(pods, 'default')
  const before = new Set((await own.list()).items.map(({ metadata }) => metadata.uid))
  await own.deleteCollection({ gracePeriodSeconds: 1 })
  await machine.waitFor('the pods of the old release to end', 60_000, async () =>
    (await own.list()).items.every(({ metadata }) => !before.has(metadata.uid)),
  )
}
