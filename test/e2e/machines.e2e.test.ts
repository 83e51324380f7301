/** Three control-plane machines and a worker survive the loss of the first machine. */
import { spawnSync } from 'node:child_process'
import t, { type Test } from 'tap'
import { readdirSync } from 'node:fs'
import { services } from '../../lib/api/core/service.ts'
import { portOf, processesOfKind, readClusterFile } from '../../cluster/definition/cluster-file.ts'
import { defined } from '../../lib/platform/assert.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from './cluster.ts'
import { E2eLan, type E2eMachine, serveFrom } from './machines.ts'
import { responsesOf } from './user.ts'
import { WriteLoad } from './write-load.ts'

const lan = new E2eLan()
const load = new WriteLoad()

t.setTimeout(2 * testTimeoutMs)
t.teardown(async () => {
  await load.stop()
  await lan.close()
})

void t.test(
  'a cluster of four machines outlives the one that created it',
  { timeout: 2 * testTimeoutMs },
  async (t) => {
    if (spawnSync('unshare', ['--net', '--mount', 'true']).status !== 0)
      return skip(t, 'needs root and network namespaces')
    const first = await lan.addMachine()
    const second = await lan.addMachine()
    const third = await lan.addMachine()
    const worker = await lan.addMachine()
    t.match(await first.up('--advertise-address', first.address, '--publish-address', '0.0.0.0'), {
      join: { worker: /^skedia join .* --token worker\./ },
    })
    await second.join(first, 'control-plane')
    await third.join(second, 'control-plane')

    const edited = (await first.joinArguments('worker')).map((arg) => arg.replace('worker', 'control-plane'))
    t.match(await worker.skedia('join', ...edited, '--detach'), { code: 1, stderr: /did not issue it/ })
    const revoked = await first.joinArguments('worker')
    await second.mustSkedia('token', 'revoke', String(revoked.at(-1)))
    t.match(await third.mustSkedia('token', 'list'), /worker .* revoked\n/)
    t.match(await worker.skedia('join', ...revoked, '--detach'), { code: 1, stderr: /it was revoked/ })
    const atApiPort = (await first.joinArguments('worker')).map((arg) => arg.replace(':6453', ':6443'))
    t.match(await worker.skedia('join', ...atApiPort, '--detach'), {
      code: 1,
      stderr: /machines join on port 6453/,
    })
    await worker.join(first, 'worker')
    t.same(
      readdirSync(`${worker.dir}/pki`).filter((name) => name.endsWith('.key')),
      ['machine.key', 'n4-server.key', 'n4.key', 'p4.key'],
    )

    const url = await serveFrom(second, 'n4')
    await second.waitFor('the Service across machines', 60_000, () => responsesOf(second, url, 1, 'n2'))
    const node = `--net=/run/netns/sk-${worker.file.id}-n4`
    t.match((await worker.run('nsenter', [node, 'ip', 'link', 'show', 'cni0'])).stdout, 'mtu 1450')
    t.match(await second.status(), { toleratesLosing: 1, machines: { length: 4 } })
    await checkFirewall(t, [first, second, third], worker)
    t.match(await second.mustSkedia('kill', 'n3', '--power-off', '--no-measure'), 'n3')
    t.match(await third.status(), { faults: [{ kind: 'power-off', target: 'n3' }] }, 'a fault is forwarded')
    await second.mustSkedia('start', 'n3', '--timeout', '60')
    t.match(await third.status(), { faults: { length: 0 } })
    load.start(() => second.user.client)
    await second.waitFor('writes', 30_000, async () => load.acknowledged.length > 5)
    first.powerOff()
    const faultMs = performance.now()
    t.comment(
      `writes resumed after ${await second.waitFor('writes', 30_000, async () => load.resumedAfterMs(faultMs))} ms`,
    )
    t.equal((await responsesOf(second, url, 5, 'n2')).length, 5)
    await second.user.client
      .resource(services, 'default')
      .patch('web', { spec: { type: 'LoadBalancer' } }, { type: 'merge' })
    const outside = third.platform.network.httpClient({ connectTimeoutMs: 30_000 })
    const published = () =>
      fetchText(third.platform, outside, { url: `http://${third.address}/`, timeoutMs: 30_000 })
    t.match(await third.waitFor('the published port', 60_000, published).finally(() => outside.close()), {
      text: /pod web/,
    })

    await third.waitFor('the report of the loss', 30_000, async () =>
      (await third.status()).problems.some(({ code }) => code === 'machine-unreachable'),
    )
    const { groups } = await third.waitFor("the second machine's record of elections", 60_000, async () => {
      const trace = await third.elections()
      return trace.events.some(({ type, process }) => type === 'raft' && process === 'm2') ? trace : undefined
    })
    t.same(
      groups.map(({ name }) => name),
      ['machine n1', 'machine n2', 'machine n3'],
    )
    await third.mustSkedia('machine', 'remove', first.address)
    await load.stop()
    t.same(await load.lost(third.user.client), [])
    t.same(await third.user.readyNodes(), ['n2', 'n3', 'n4'])

    const statusFor = async (identity: string) => {
      const tls = clusterIdentity(worker.platform.files, worker.dir, identity)
      const client = worker.platform.network.httpClient({ tls, connectTimeoutMs: 30_000 })
      const request = { url: `${third.endpoint}/api`, timeoutMs: 30_000 }
      return (await fetchText(worker.platform, client, request).finally(() => client.close())).status
    }
    t.equal(await statusFor('n4'), 200)
    await worker.mustSkedia('down')
    await third.mustSkedia('machine', 'remove', worker.address, '--force')
    await third.waitFor('the revocation', 10_000, async () =>
      (await statusFor('n4')) === 401 ? true : undefined,
    )
    t.equal(await statusFor('p4'), 401, 'all its certificates are revoked')
    t.match(await worker.skedia('up', '--detach'), { code: 1, stderr: /^✗ this machine has been removed/ })
  },
)

/** One follower drops what the other sends to its peer port. All else passes, including the heartbeats. */
async function checkFirewall(t: Test, machines: readonly E2eMachine[], observer: E2eMachine): Promise<void> {
  const { leader } = await observer.status()
  const followers = machines.filter((_, at) => `m${at + 1}` !== leader)
  const one = defined(followers[0], 'a follower')
  const other = defined(followers[1], 'a second follower')
  const cluster = defined(readClusterFile(one.platform.files, one.dir), 'cluster.json')
  const port = portOf(defined(processesOfKind(cluster, 'store')[0], 'its member'), 'peer')
  const rule = `type filter hook input priority -10; ip saddr ${other.address} tcp dport ${port} drop;`
  t.match(await one.run('nft', [`table ip test { chain input { ${rule} }; }`]), { code: 0 })
  await observer.waitFor('the report of the firewall', 60_000, async () => {
    const { problems, toleratesLosing } = await observer.status()
    return toleratesLosing === 0 && problems.some(({ code }) => code === 'member-link-blocked')
  })
  await one.run('nft', ['delete table ip test'])
  await observer.waitFor('the tolerance', 60_000, async () => (await observer.status()).toleratesLosing === 1)
}
