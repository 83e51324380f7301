/** What clients see of each injected fault, in a cluster of root. */
import t from 'tap'
import { skipFile } from '../../../../lib/platform/testing/skip.ts'
import { enterUserMachine } from '../../host/user-machine.ts'
import { checkInjectedFaults } from './local-machines.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const machine = await enterUserMachine(t)
const timeout = 600_000
t.setTimeout(timeout)

await t.test('each fault does the harm that the manual lists', { timeout }, (t) =>
  checkInjectedFaults(t, machine, false),
)
