/** Every operation on local machines. The steps share a cluster, so the first failure ends the run. */
import t, { type Test } from 'tap'
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { startCluster } from '../../cli/exports/index.ts'
import { E2eCluster, testTimeoutMs as timeout } from './cluster.ts'
import { controlPlaneLayout, loseEachMachine, tolerantLayout } from './local-machines.ts'

const cluster = new E2eCluster('local-machines-operations', 18_400, timeout)
const backup = `${t.testdir()}/backup.tar`
t.setTimeout(6 * timeout)
t.before(() => cluster.create('--machines=3', '--timeout=200'))
t.teardown(() => cluster.purge())

async function step(name: string, body: (t: Test) => Promise<unknown>): Promise<void> {
  if (t.passing()) await t.test(name, { timeout: 2 * timeout }, body)
}

async function layoutAfter(command: string, ...args: readonly string[]): Promise<string> {
  await cluster.mustSkedia(command, ...args)
  return tolerantLayout(cluster)
}

await step('members and nodes come and go with their machines', async (t) => {
  t.equal(await layoutAfter('member', 'add'), controlPlaneLayout(1, 2, 3, 4))
  t.equal(
    await layoutAfter('member', 'remove', 'm2'),
    `${controlPlaneLayout(1)}, n2 p2, ${controlPlaneLayout(3, 4)}`,
  )
  t.equal(await layoutAfter('member', 'add'), controlPlaneLayout(1, 2, 3, 4))
  t.equal(await layoutAfter('machine', 'remove', 'n1'), controlPlaneLayout(2, 3, 4))
  t.equal(await layoutAfter('member', 'replace', 'm3'), controlPlaneLayout(2, 3, 4))
  await loseEachMachine(t, cluster)
})

await step('a reset, a rotation and an upgrade keep the machines', async (t) => {
  const layout = await layoutAfter('backup', backup)
  t.equal(await layoutAfter('reset', backup), layout)
  t.equal(await layoutAfter('rotate'), layout)
  t.equal(await layoutAfter('upgrade'), layout)
})

await step('a restore keeps the machines and a worker, in place and in a new directory', async (t) => {
  const layout = await layoutAfter('node', 'add')
  t.match(layout, /(^|, )n\d p\d/)
  await cluster.mustSkedia('backup', `${backup}.2`)
  await cluster.mustSkedia('down')
  await cluster.up(`--restore=${backup}.2`, '--timeout=200')
  t.equal(await tolerantLayout(cluster), layout)
  await cluster.create(`--restore=${backup}.2`, '--timeout=200')
  t.equal(await tolerantLayout(cluster), layout)
})

await step('the library starts five machines, which work on without two', async (t) => {
  await cluster.purge()
  await using five = await startCluster({ machines: 5, timeoutMs: timeout })
  for (const name of ['first', 'second']) {
    const leader = await five.leader()
    await five.faults.powerOff(leader.replace('m', 'n'))
    await five.leader({ not: leader })
    await five.waitFor('a write', () =>
      five.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }).then(() => true),
    )
    await five.waitFor('a controller', () => five.client.resource(serviceAccounts, name).get('default'))
  }
  t.equal((await five.status()).filter(({ state }) => state === 'down').length, 12)
})
