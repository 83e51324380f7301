import { Command } from 'commander'
import t from 'tap'
import { CliError } from '../../cluster/messages/cli-error.ts'
import { createNodeFiles } from '../../platform/node/files.ts'
import { addServingFlags, readServing, type ServingFlags } from './serving-flags.ts'

void t.test('audit flags that would record nothing are rejected', async (t) => {
  const directory = t.testdir({
    'policy.yaml': 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n',
    'broken.yaml': 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Much}]\n',
  })
  const read = (...args: string[]) => {
    const command = addServingFlags(new Command())
    command.parse(args, { from: 'user' })
    return readServing(createNodeFiles(), command.opts<ServingFlags>())
  }
  t.match(await read(), { audit: undefined, flowLimits: { readsMax: 400, writesMax: 200 } })
  const policy = `--audit-policy-file=${directory}/policy.yaml`
  t.match(await read(policy, '--audit-log-path=-', '--request-timeout=1m30s'), {
    requestTimeoutMs: 90_000,
    audit: { policy: { rules: [{ level: 'Metadata' }] }, log: { path: '/dev/stdout', sizeMbMax: 100 } },
  })
  await t.rejects(read('--audit-log-path=-'), CliError)
  await t.rejects(read(policy), CliError)
  const broken = await read(`--audit-policy-file=${directory}/broken.yaml`, '--audit-log-path=-').catch(
    (error: unknown) => error,
  )
  t.match(broken, { found: /rules\[0\]\.level must be one of/ })
})
