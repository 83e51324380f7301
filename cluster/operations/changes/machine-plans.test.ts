import t from 'tap'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { MachineRecord } from '../../definition/cluster-file.ts'
import { planMachineRemove } from './machine-plans.ts'

const machine = trusted<MachineRecord>({ number: 4, address: '192.0.2.4', role: 'worker', sinceVersion: 1 })

/** The name of the next step. */
function plan(machines: readonly MachineRecord[], facts: object, completed: readonly string[] = []) {
  const known = { cluster: { registry: { machines } }, reachable: [], awaitsHeartbeats: false, ...facts }
  return planMachineRemove(trusted(known), { machine, isForced: false }, trusted({ completed }))?.name
}

t.test('a supervisor that has just started does not take a machine for lost', async (t) => {
  const wait = 'wait for a heartbeat of 192.0.2.4, if it still runs'
  t.equal(plan([machine], { awaitsHeartbeats: true }), wait)
  t.equal(plan([machine], { awaitsHeartbeats: true, reachable: [4] }), 'drain n4')
  t.equal(plan([machine], {}), 'drop 192.0.2.4 from the list of machines')

  const informed = ['inform the other control-plane machines']
  t.equal(plan([], { awaitsHeartbeats: true }, informed), wait)
  t.equal(plan([], {}, informed), 'delete the node n4')
})
