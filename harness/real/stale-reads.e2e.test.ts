import { spawnSync } from 'node:child_process'
import * as fc from 'fast-check'
import t from 'tap'
import { faults, linearizable, loadCheck, simulate } from '../../cli/exports/testing.ts'
import { checkProperty } from '../../lib/faults/run-arbitrary.ts'

t.setTimeout(300_000)

t.test(
  'serializable reads of real members are found to be stale, also in a replay and in the simulation',
  async (t) => {
    const runs = t.testdir()
    const skedia = (...args: string[]) =>
      spawnSync(process.execPath, ['bin/skedia.js', ...args], { encoding: 'utf8' })
    const members = ['--target', 'skedia', '--no-namespaces', '--base-port', '19870']
    const plan = ['--reads', 'serializable', '--faults', 'partition', '--time', '8s', '--seed', '1']
    const found = { status: 1, stdout: /must see that write, but it read the older/ }
    t.match(skedia('check', ...members, ...plan, '--runs', runs), found)
    const replayed = skedia('replay', `${runs}/latest`)
    t.match(replayed, found)
    t.match(replayed.stdout, /Fault: partition.*votes for m\d in term.*becomes the leader of term/s)
    t.match(skedia('check', '--target', 'api', ...plan), { status: 64 })
    const { schedule, options } = loadCheck(`${runs}/latest`)
    t.match(
      { first: schedule[0], options },
      { first: { kind: 'partition', target: 'leader' }, options: { members: 3, reads: 'serializable' } },
    )
    const property = fc.property(faults({ from: schedule }), fc.noShrink(fc.nat()), async (simpler, seed) =>
      linearizable(await simulate(simpler, { ...options, seed })),
    )
    t.match((await checkProperty(property, { seed: 1, endOnFailure: true })).errorInstance, {
      message: found.stdout,
    })
  },
)
