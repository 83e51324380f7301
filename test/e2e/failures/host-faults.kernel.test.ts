/** The faults of machines and pods, for an ordinary user without a delegated cgroup. */
import t from 'tap'
import { enterUserMachine } from '../host/user-machine.ts'
import { checkHostFaults } from './host-faults.ts'

const machine = await enterUserMachine(t)
const timeout = 600_000
t.setTimeout(timeout)

await t.test('faults reach real containers', { timeout }, (t) => checkHostFaults(t, machine, 'skedia'))
