/**
 * Three control-plane machines under writes. Each operation is killed after each of its steps, and then
 * finished by following only the printed advice.
 */
import t from 'tap'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { issueCertificate } from '../../lib/platform/node/certificates.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eLan } from './machines.ts'
import { RealSite } from './real-site.ts'
import { StepKiller } from './step-killer.ts'
import { WriteLoad } from './write-load.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const scratch = mkdtempSync(`${tmpdir()}/skedia-interruptions-`)
const killer = new StepKiller(scratch)
process.env['NODE_OPTIONS'] = killer.nodeOptions
const lan = new E2eLan()
const machines = [await lan.addMachine(), await lan.addMachine(), await lan.addMachine()] as const
const [first, second, third] = machines
const site = new RealSite(() => new Map(machines.map((machine) => [machine.address, machine])))
const load = new WriteLoad()
const timeout = 1_800_000

t.setTimeout(7_000_000)
t.teardown(async () => {
  await load.stop()
  await lan.close()
  rmSync(scratch, { recursive: true })
})

function startLoad(): void {
  let turn = 0
  load.start(() => (turn++ % 2 === 0 ? first : second).user.client)
}

async function awaitWrite(): Promise<void> {
  const sinceMs = performance.now()
  await first.waitFor('a write', 60_000, async () => load.resumedAfterMs(sinceMs))
}

/** `prepare` brings the cluster into the state in which `operate` applies. */
function interrupted(name: string, operate: () => Promise<unknown>, prepare?: () => Promise<unknown>): void {
  void t.test(`${name} loses no write, wherever it is killed`, { timeout }, async (t) => {
    let count = 0
    for (let hasKilled = true; hasKilled;) {
      await awaitWrite()
      await prepare?.()
      count += 1
      site.history.length = 0
      hasKilled = await killer.during(count, operate)
      await site.settle()
      // A machine that has joined again has new certificates.
      for (const { user } of machines) user.close()
      t.same(await load.lost(first.user.client), [], `journal write ${count}: ${site.history.join(', ')}`)
      t.equal((await first.status()).toleratesLosing, 1)
    }
    t.ok(count > 2, `it was killed ${count - 1} times`)
    t.comment(`${name}: killed at ${count - 1} points; ${load.acknowledged.length} writes so far`)
  })
}

void t.test('three machines form a cluster', { timeout }, async (t) => {
  await first.up('--advertise-address', first.address)
  for (const machine of [second, third]) await machine.join(first, 'control-plane')
  startLoad()
  t.equal((await first.status()).toleratesLosing, 1)
})

interrupted('member replace', () => third.skedia('member', 'replace', 'm3'))

interrupted('machine remove', () => first.skedia('machine', 'remove', third.address))

interrupted(
  'join',
  async () => third.skedia('join', ...(await first.joinArguments('control-plane')), '--detach'),
  async () => {
    await first.mustSkedia('machine', 'remove', third.address, '--force')
    await third.mustSkedia('down')
  },
)

interrupted('certificate renewal', async () => {
  const read = (name: string) => readFileSync(`${third.dir}/pki/${name}`, 'utf8')
  const ca = { certificate: read('ca.crt'), privateKey: read('ca.key') }
  const expiring = await issueCertificate(ca, {
    commonName: 'system:kube-scheduler',
    usages: ['client'],
    days: 1,
  })
  writeFileSync(`${third.dir}/pki/scheduler.crt`, expiring.certificate)
  writeFileSync(`${third.dir}/pki/scheduler.key`, expiring.privateKey)
  const isRenewed = () =>
    read('scheduler.crt') !== expiring.certificate && !existsSync(`${third.dir}/operations.json`)
  await third.waitFor('the renewal', 120_000, async () => killer.hasKilled || isRenewed())
})

interrupted(
  'address change',
  () => third.skedia('up', '--detach', '--advertise-address', third.address),
  async () => {
    await third.mustSkedia('down')
    third.changeAddress()
  },
)

interrupted('upgrade', () => third.skedia('upgrade'))

interrupted(
  'recover',
  () => first.skedia('recover', '--yes'),
  async () => {
    await second.mustSkedia('kill', 'm2', '--no-measure')
    // This write needs m1 for its quorum, so afterwards m1 has all earlier writes too.
    await awaitWrite()
    await third.mustSkedia('kill', 'm3', '--no-measure')
    for (const [at, machine] of [second, third].entries())
      rmSync(`${machine.dir}/data/m${at + 2}`, { recursive: true })
    await first.waitFor('the advice', 60_000, async () =>
      /fix +npx skedia recover/.test((await first.skedia('status')).stdout),
    )
  },
)

interrupted(
  'restore',
  () => first.skedia('up', '--detach', '--restore', `${scratch}/backup.tar`),
  async () => {
    await load.stop()
    rmSync(`${scratch}/backup.tar`, { force: true })
    await first.mustSkedia('backup', `${scratch}/backup.tar`)
    await Promise.all(machines.map((machine) => machine.mustSkedia('down')))
    startLoad()
  },
)

void t.test('simultaneous upgrades take turns, and writes go on', { timeout }, async (t) => {
  await awaitWrite()
  const from = load.acknowledged.length
  const outputs = await Promise.all(machines.map((machine) => machine.mustSkedia('upgrade')))
  await awaitWrite()
  for (const output of outputs) t.notMatch(output, /recover|machine remove/)
  const times = load.acknowledged.slice(from).map(({ endMs }) => endMs)
  const gapMs = Math.max(...times.slice(1).map((endMs, at) => endMs - (times[at] ?? endMs)))
  t.ok(gapMs < 10_000, `the longest pause between writes was ${Math.round(gapMs)} ms`)
  t.same(await load.lost(first.user.client), [])
})
