/**
 * Every operation, against a machine that has failed. It completes, or it refuses at once and completes after
 * its advice. If it ends the fault, it says so.
 */
import t from 'tap'
import { assert, defined, messageOf } from '../../../../lib/platform/assert.ts'
import { nightly } from '../../../../lib/platform/testing/skip.ts'
import { followAdvice } from '../../../workloads/life/advice.ts'
import { scenarioMsMax } from '../../../workloads/scenario-rules.ts'
import { Simulation } from '../../run/simulation.ts'
import type { SimLifeMachine } from './machine.ts'
import { SimSite } from './site.ts'

const operations = [
  'backup /backups/2.tar',
  'reset /backups/1.tar',
  'rotate front-proxy-ca',
  'upgrade',
  'node add',
  'member add',
  ...['2', '3'].flatMap((number) => [
    `member replace m${number}`,
    `member remove m${number}`,
    `machine remove n${number}`,
  ]),
  'recover',
]
/** Joined machines refuse these even without a fault. */
const localOnly = /^reset|add$/
/** A command for a local machine, and for the node of a joined one. The others hit a whole host. */
const failures = {
  local: ['kill n3 --power-off', 'pause n3', 'cut n3', 'cut n3 --from rest'],
  joined: ['off', 'frozen', 'cut off', 'cut node/n3'],
}
const refusalMsMax = 10_000
const timeout = 1_200_000

t.setTimeout(timeout)
for (const [layout, all] of Object.entries(failures))
  for (const [column, failure] of all.entries())
    for (const [row, operation] of operations.entries()) {
      if (layout === 'joined' && localOnly.test(operation)) continue
      // CI runs each operation with one failure of each layout.
      const options = { timeout, ...((row + 3) % all.length !== column && nightly) }
      void t.test(`${operation}, with a ${layout} machine: ${failure}`, { ...options }, async (t) => {
        const simulation = new Simulation(BigInt(row), scenarioMsMax)
        const site = new SimSite(simulation, { hasPods: false })
        const trial = createCluster(site, layout).then(() => attempt(site, failure, operation))
        await simulation.run(
          trial.then(
            (how) => t.comment(how),
            (error: unknown) => simulation.violate('operation', messageOf(error)),
          ),
          {},
        )
        const { violations, logLines } = simulation.world
        if (!t.same(violations, [])) t.comment(logLines.filter((line) => line.includes('command')).join('\n'))
      })
    }

void t.test('a joined machine is removed if it is lost during its drain', { timeout }, async (t) => {
  const simulation = new Simulation(1n, scenarioMsMax)
  const site = new SimSite(simulation, { hasPods: false })
  const trial = createCluster(site, 'joined').then(() => removeDuringLoss(site))
  await simulation.run(
    trial.catch((error: unknown) => simulation.violate('operation', messageOf(error))),
    {},
  )
  t.same(simulation.world.violations, [])
})

/** Paused apiservers make one attempt to drain last until the machine's heartbeat is overdue. */
async function removeDuringLoss(site: SimSite): Promise<void> {
  const { observer, operator } = site.life
  const first = defined(site.machines[0], 'the first machine')
  for (const [index, machine] of site.machines.entries())
    await operator.suffer(machine, { kind: 'pause', target: `a${index + 1}` })
  const removal = operator.run(first.address, ['machine', 'remove', 'n3'])
  const isDraining = () => site.simulation.world.logLines.some((line) => line.includes('drain n3'))
  await observer.eventually('commands are true', 'the drain', async () => !isDraining() && 'it has not begun')
  await failHost(site, defined(site.machines[2], 'the third machine'), 'cut off')
  await observer.sleep(20_000)
  await operator.endFaults((kind) => kind === 'pause')
  const reply = await removal
  assert(reply.isOk, () => `the removal succeeds: ${JSON.stringify(reply)}`)
  assert(observer.cluster.registry?.machines.length === 2, 'two machines remain')
}

async function createCluster(site: SimSite, layout: string): Promise<void> {
  const first = site.addMachine()
  const flags =
    layout === 'local' ? ['--runtime', 'fake', '--machines', '3'] : ['--advertise-address', first.address]
  await first.skedia('up', ...flags)
  while (layout === 'joined' && site.machines.length < 3) {
    const { printed = '' } = await first.skedia('token', '--role', 'control-plane')
    await site.addMachine().skedia(...printed.split(' ').slice(1))
  }
  await site.life.settle()
  await first.skedia('backup', '/backups/1.tar')
}

async function attempt(site: SimSite, failure: string, operation: string): Promise<string> {
  const { observer, operator } = site.life
  const first = defined(site.machines[0], 'the first machine')
  const last = defined(site.machines.at(-1), 'the last machine')
  const run = (command: string) => operator.run(first.address, command.split(' '))
  const isInjected = failure.includes('n3')
  if (isInjected) assert((await run(failure)).isOk, `${failure} succeeds`)
  else await failHost(site, last, failure)
  if (operation === 'recover')
    for (const name of failure.includes('node/') ? ['m2', 'm3'] : ['m2']) await run(`kill ${name}`)
  await observer.sleep(7_000)
  const startMs = site.simulation.world.nowMs
  const {
    isOk,
    advice: [fixes = []],
    result = '',
  } = await run(operation)
  const elapsedMs = site.simulation.world.nowMs - startMs
  const faults = isInjected ? (await last.skedia('status')).status?.faults : undefined
  assert(
    faults?.length !== 0 || result.includes('faults that have ended'),
    'the fault stays, or its end is reported',
  )
  if (isOk && first === last && operation === 'machine remove n3')
    assert((await run('member add')).isOk, 'a new machine of the same name has no fault')
  if (isOk) return `completed: ${result}`
  assert(elapsedMs < refusalMsMax, `it refuses at once, and not after ${elapsedMs} ms`)
  if (fixes.some(({ why }) => why?.includes(`${last.address}, once it runs`))) await site.life.settle()
  else await followAdvice(operator, first.address, fixes)
  await observer.sleep(7_000)
  const advised = fixes.map(({ command }) => command).join(', ')
  // The advice of a recovery makes it unnecessary.
  assert((await run(operation === 'recover' ? 'status' : operation)).isOk, `it completes after ${advised}`)
  return `completed after ${advised}`
}

async function failHost({ life }: SimSite, machine: SimLifeMachine, failure: string): Promise<void> {
  if (failure !== 'frozen')
    await life.operator.suffer(machine, { kind: 'isolate', direction: 'both', target: 'machine' })
  if (failure === 'off') await machine.reboot({ losesUnsynced: true })
  for (const { name } of failure === 'frozen' ? machine.processes() : [])
    await life.operator.suffer(machine, { kind: 'pause', target: name })
}
