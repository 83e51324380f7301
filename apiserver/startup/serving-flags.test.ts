import { Command } from 'commander'
import t from 'tap'
import { CliError } from '../../lib/component/cli-error.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { addServingFlags, readServing, type ServingFlags } from './serving-flags.ts'

void t.test(
  'audit flags have the defaults of the version, and those that would record nothing are rejected',
  async (t) => {
    const directory = t.testdir({
      'policy.yaml': 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n',
      'broken.yaml': 'apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Much}]\n',
    })
    const readFor = (minor: number, ...args: string[]) => {
      const command = addServingFlags(new Command())
      command.parse(args, { from: 'user' })
      return readServing(createNodeFiles(), command.opts<ServingFlags>(), minor)
    }
    const read = (...args: string[]) => readFor(36, ...args)
    t.match(await read(), { audit: undefined, flowLimits: { readsMax: 400, writesMax: 200 } })
    const policy = `--audit-policy-file=${directory}/policy.yaml`
    t.match(await read(policy, '--audit-log-path=-', '--request-timeout=1m30s'), {
      requestTimeoutMs: 90_000,
      audit: { policy: { rules: [{ level: 'Metadata' }] }, log: { path: '/dev/stdout', sizeMbMax: 100 } },
    })
    const logOf = async (minor: number, ...args: string[]) =>
      (await readFor(minor, policy, '--audit-log-path=audit.log', ...args)).audit?.log
    t.has(await logOf(35, '--audit-log-maxsize=0'), { sizeMbMax: 100, backupsMax: 0, ageDaysMax: 0 })
    t.has(await logOf(36, '--audit-log-maxsize=0'), { sizeMbMax: Infinity, backupsMax: 100, ageDaysMax: 366 })
    t.has(await logOf(36, '--audit-log-maxbackup=0', '--audit-log-maxage=0'), {
      backupsMax: 0,
      ageDaysMax: 0,
    })
    await t.rejects(read('--audit-log-path=-'), CliError)
    await t.rejects(read(policy), CliError)
    const broken = await read(`--audit-policy-file=${directory}/broken.yaml`, '--audit-log-path=-').catch(
      (error: unknown) => error,
    )
    t.match(broken, { found: /rules\[0\]\.level must be one of/ })
  },
)
