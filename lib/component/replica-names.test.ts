import { Command } from 'commander'
import t from 'tap'
import { createNodePlatform } from '../platform/node/platform.ts'
import { addLeaderElectionFlags } from './leader-election-flags.ts'
import { defaultApiserverName, defaultLeaderIdentity } from './replica-names.ts'

t.test('two candidates with default flags have different identities', async (t) => {
  t.equal(addLeaderElectionFlags(new Command()).opts()['identity'], undefined)
  const identity = () =>
    defaultLeaderIdentity(createNodePlatform({ component: 'scheduler', logLevel: 'silent' }).random)
  t.not(identity(), identity())
})

t.test('the default apiserver name depends on host and port, and is a valid label value', async (t) => {
  t.equal(defaultApiserverName(6443, 'cp1.example'), 'cp1-example-6443')
  for (const hostname of ['', '_my host_', 'x'.repeat(200)])
    t.match(defaultApiserverName(65535, hostname), /^[a-z0-9][a-z0-9-]{0,56}-65535$/)
})
