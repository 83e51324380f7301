import { Command } from 'commander'
import t from 'tap'
import { parseDurationFlag } from './component-flags.ts'
import { addLeaderElectionFlags } from './leader-election-flags.ts'
import { addSigningFlags } from '../../controllers/startup/signing-flags.ts'

t.test('duration flags accept the compound form that Go prints', async (t) => {
  const command = addSigningFlags(addLeaderElectionFlags(new Command().exitOverride()))
  command.parse(['--leader-elect-lease-duration=1m30s', '--cluster-signing-duration=8760h0m0s'], {
    from: 'user',
  })
  t.match(command.opts(), { leaderElectLeaseDuration: 90_000, clusterSigningDuration: 365 * 86_400_000 })
})

t.test('a duration flag accepts fractions, and rejects negative and malformed values', async (t) => {
  t.same(['0', '.5s', '1.5h', '1500us', '+2ms'].map(parseDurationFlag), [0, 500, 5_400_000, 1.5, 2])
  for (const text of ['', '5', '-1s', '1d', '.s', '1s ', '1h30'])
    t.throws(() => parseDurationFlag(text), text)
})
