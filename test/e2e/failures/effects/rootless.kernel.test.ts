/** What clients see of each injected fault, in a cluster of an ordinary user. */
import t from 'tap'
import { enterUserMachine } from '../../host/user-machine.ts'
import { checkInjectedFaults } from './local-machines.ts'

const machine = await enterUserMachine(t)
const timeout = 600_000
t.setTimeout(timeout)

await t.test('each fault does the harm that the manual lists', { timeout }, (t) =>
  checkInjectedFaults(t, machine, true),
)
