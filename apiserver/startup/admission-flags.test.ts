import { Command } from 'commander'
import t from 'tap'
import { CliError } from '../../lib/component/cli-error.ts'
import { FakeFiles } from '../../cluster/host/testing/fakes.ts'
import { type AdmissionFlags, addAdmissionFlags, readAdmission } from './admission-flags.ts'

const standard = `
apiVersion: pod-security.admission.config.k8s.io/v1
kind: PodSecurityConfiguration
defaults: {enforce: baseline, enforce-version: latest, warn: restricted}
exemptions: {namespaces: [kube-system], usernames: [], runtimeClasses: []}
`

function configuration(plugin: string): string {
  return `apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins: [${plugin}]\n`
}

function read(args: readonly string[], config = configuration('{name: PodSecurity, path: standard.yaml}')) {
  const files = new FakeFiles()
  files.write('/etc/admission.yaml', config)
  files.write('/etc/standard.yaml', standard)
  const command = addAdmissionFlags(new Command())
    .exitOverride()
    .configureOutput({ writeErr: () => {} })
  return readAdmission(files, command.parse(args, { from: 'user' }).opts<AdmissionFlags>())
}

function problemOf(config: string): string | undefined {
  try {
    read([file], config)
    return undefined
  } catch (error) {
    return error instanceof CliError ? error.found : String(error)
  }
}

const file = '--admission-control-config-file=/etc/admission.yaml'

void t.test('plugins have their upstream names', async (t) => {
  t.same(read([]), { enabled: [], disabled: [] })
  const args = [
    '--enable-admission-plugins=NodeRestriction,AlwaysPullImages',
    '--disable-admission-plugins=Priority',
  ]
  t.same(read(args), { enabled: ['NodeRestriction', 'AlwaysPullImages'], disabled: ['Priority'] })
  t.throws(() => read(['--enable-admission-plugins=AlwaysAdmit']))
  t.throws(() => read(['--enable-admission-plugins=Priority', '--disable-admission-plugins=Priority']))
})

void t.test('the PodSecurity configuration can be inline or in a separate file', async (t) => {
  t.match(read([file]).podSecurity, {
    defaults: {
      enforce: { level: 'baseline', version: 'latest' },
      audit: { level: 'privileged' },
      warn: { level: 'restricted' },
    },
    exemptions: { namespaces: ['kube-system'] },
  })
  const inline = standard.trim().replaceAll('\n', ', ')
  const here = read([file], configuration(`{name: PodSecurity, configuration: {${inline}}}`))
  t.same(here, read([file]))
  const rows: readonly (readonly [plugin: string, found: RegExp])[] = [
    ['{name: EventRateLimit}', /plugins\[0\]\.name: only PodSecurity/],
    ['{name: PodSecurity}', /plugins\[0\]\.configuration: must be an object/],
    ['{name: PodSecurity, path: none.yaml}', /none\.yaml/],
    [
      `{name: PodSecurity, configuration: {${inline.replace('baseline', 'strict')}}}`,
      /defaults\.enforce: must be one of/,
    ],
    [
      `{name: PodSecurity, configuration: {${inline.replace('namespaces', 'spaces')}}}`,
      /exemptions\.spaces: unknown field/,
    ],
  ]
  for (const [plugin, found] of rows) t.match(problemOf(configuration(plugin)), found)
})
