/** The faults of machines and pods, for root and over IPv6. */
import t from 'tap'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { enterUserMachine } from '../host/user-machine.ts'
import { checkHostFaults } from './host-faults.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const machine = await enterUserMachine(t)
const timeout = 600_000
t.setTimeout(timeout)

await t.test('faults reach real containers', { timeout }, (t) =>
  checkHostFaults(t, machine, 'sudo-skedia', { isIpv6: true }),
)
