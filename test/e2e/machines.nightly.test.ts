/** The life cycle of a cluster on several machines, under API writes and HTTP traffic to a Service. */
import t from 'tap'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import type { MachineRole } from '../../cluster/definition/cluster-file.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from './cluster.ts'
import { E2eLan, E2eMachine, serveFrom } from './machines.ts'
import { responsesOf } from './user.ts'
import { WriteLoad } from './write-load.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const lan = new E2eLan()
const scratch = mkdtempSync(`${tmpdir()}/skedia-machines-`)
const options = { timeout: 3 * testTimeoutMs }
let load = new WriteLoad()

t.setTimeout(6 * testTimeoutMs)
t.afterEach(async () => {
  await load.stop()
  load = new WriteLoad()
  await lan.close()
})
t.teardown(() => rmSync(scratch, { recursive: true }))

async function founder(...flags: readonly string[]): Promise<E2eMachine> {
  const machine = await lan.addMachine()
  await machine.up('--advertise-address', machine.address, ...flags)
  return machine
}

async function joined(through: E2eMachine, role: MachineRole = 'control-plane'): Promise<E2eMachine> {
  const machine = await lan.addMachine()
  await machine.join(through, role)
  return machine
}

function tolerates(machine: E2eMachine, count: number): Promise<unknown> {
  return machine.waitFor(`a tolerance of ${count}`, 60_000, async () => {
    const { quorum, toleratesLosing } = await machine.status()
    return quorum && toleratesLosing === count
  })
}

function healthy(machine: E2eMachine): Promise<unknown> {
  return machine.waitFor('no problems', 60_000, async () =>
    (await machine.status()).problems.every(({ code }) => code === 'disk-low'),
  )
}

async function writeSome(machine: E2eMachine): Promise<void> {
  const count = load.acknowledged.length
  load.start(() => machine.user.client)
  await machine.waitFor('writes', 30_000, async () => load.acknowledged.length > count + 5)
  await load.stop()
}

void t.test(
  'machines are lost, replaced, partitioned, added, upgraded and restored',
  { ...options },
  async (t) => {
    const first = await founder()
    const second = await joined(first)
    const third = await joined(first)
    const worker = await joined(first, 'worker')
    const url = await serveFrom(second, 'n4')
    await second.waitFor('the Service', 60_000, () => responsesOf(second, url, 1, 'n2'))
    load.start(() => second.user.client)
    const traffic = new AbortController()
    t.teardown(() => traffic.abort())
    const trafficFailure = (async () => {
      while (!traffic.signal.aborted)
        await Promise.all([responsesOf(second, url, 5, 'n2'), sleep(second.platform.clock, 500)])
    })().catch(messageOf)
    const survive = async (fault: () => void) => {
      fault()
      const faultMs = performance.now()
      const resumedMs = await second.waitFor('writes', 30_000, async () => load.resumedAfterMs(faultMs))
      t.ok(resumedMs < 2_000, `writes resumed after ${resumedMs} ms`)
      await tolerates(second, 0)
    }

    await survive(() => first.powerOff())
    await second.mustSkedia('machine', 'remove', first.address)
    const replacement = await joined(third)
    await tolerates(second, 1)
    await survive(() => third.setConnected(false))
    third.setConnected(true)
    await tolerates(second, 1)
    const machines = [second, third, replacement, await joined(second), await joined(replacement), worker]
    await tolerates(worker, 2)
    await second.mustSkedia('member', 'replace', 'm3')
    for (const machine of machines) {
      await healthy(machine)
      await machine.mustSkedia('upgrade')
    }
    traffic.abort()
    t.equal(await trafficFailure, undefined, 'no request to the Service failed')
    await load.stop()
    t.same(await load.lost(third.user.client), [])

    await third.mustSkedia('backup', `${scratch}/all.tar`)
    await Promise.all(machines.map((machine) => machine.purge()))
    const fresh = await joined(await joined(await founder('--restore', `${scratch}/all.tar`)))
    await tolerates(fresh, 1)
    t.same(await load.lost(fresh.user.client), [])
  },
)

void t.test(
  'a join is repeated, machines boot in any order, and a lost quorum is recovered',
  { ...options },
  async (t) => {
    const first = await founder()
    const second = await lan.addMachine()
    const joinArguments = await first.joinArguments('control-plane')
    const interrupted = second.skedia('join', ...joinArguments, '--detach')
    await second.waitFor('its first processes', 60_000, async () =>
      existsSync(`${second.dir}/run/processes.json`),
    )
    second.killEverything()
    t.not((await interrupted).code, 0)
    await second.mustSkedia('join', ...joinArguments, '--detach')
    const worker = await joined(first, 'worker')
    await writeSome(second)

    await Promise.all([first, second, worker].map((machine) => machine.mustSkedia('down')))
    for (const machine of [worker, second, first]) await machine.skedia('up', '--detach', '--timeout=1')
    await healthy(second)

    first.setConnected(false)
    await second.waitFor(
      'the loss of the first machine',
      30_000,
      async () => (await second.status()).members[0]?.role === 'unreachable',
    )
    await second.mustSkedia('recover', '--yes')
    first.setConnected(true)
    await first.waitFor('the first machine to step down', 60_000, async () =>
      /has been removed/.test((await first.skedia('status')).stdout),
    )
    await first.mustSkedia('down')
    await first.join(second, 'control-plane')
    await healthy(worker)
    t.same(await load.lost(first.user.client), [])
    await first.mustSkedia('machine', 'remove', worker.address)
    t.same(await first.user.readyNodes(), ['n1', 'n2'])
  },
)

void t.test(
  'a cluster moves to an external etcd, gains a machine, and moves back',
  { ...options },
  async (t) => {
    const first = await founder()
    await writeSome(first)
    await first.mustSkedia('backup', `${scratch}/own.tar`)
    await first.mustSkedia('down')
    const url = `http://${lan.address}:23790`
    const peerUrl = `http://${lan.address}:23800`
    execFileSync('tar', ['-xf', 'own.tar', 'store.db'], { cwd: scratch })
    execFileSync(
      'sh',
      ['-c', '"$(command -v etcdutl || echo etcdctl)" snapshot restore store.db --data-dir=etcd'],
      {
        cwd: scratch,
        stdio: 'pipe',
      },
    )
    const etcd = await first.spawn('etcd', [
      `--data-dir=${scratch}/etcd`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peerUrl}`,
    ])
    t.teardown(() => etcd.kill('SIGKILL'))
    await first.waitFor(
      'etcd',
      30_000,
      async () => (await first.run('etcdctl', ['--endpoints', url, 'endpoint', 'health'])).code === 0,
    )
    await first.up('--restore', `${scratch}/own.tar`, '--etcd-servers', url)
    const second = await joined(first)
    t.match(await second.status(), { store: 'etcd', quorum: true })
    await writeSome(second)

    await second.mustSkedia('backup', `${scratch}/etcd.tar`)
    await Promise.all([first, second].map((machine) => machine.mustSkedia('down')))
    await second.up('--restore', `${scratch}/etcd.tar`)
    t.match(await second.status(), { store: 'skedia', quorum: true })
    t.same(await load.lost(second.user.client), [])
  },
)

void t.test(
  'a restore stops the other control-plane machines before it serves',
  { ...options },
  async (t) => {
    const first = await founder()
    const second = await joined(first)
    await first.mustSkedia('backup', `${scratch}/pair.tar`)
    await first.mustSkedia('down')
    await first.up('--restore', `${scratch}/pair.tar`)
    t.match(await second.skedia('status'), { stdout: /has been removed/ })
    const changedMs = (path: string) => statSync(path).mtimeMs
    t.ok(changedMs(`${second.dir}/cluster.json`) < changedMs(`${first.dir}/run/fault-token`))
  },
)
