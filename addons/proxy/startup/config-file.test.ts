import t from 'tap'
import { parseProxyConfiguration } from './config-file.ts'

const header = 'apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\n'

t.test('supported fields become flags, and tuning fields are reported as ignored', async (t) => {
  const { args, ignoredFields } = parseProxyConfiguration(
    `${header}mode: ipvs\nportRange: ""\nipvs: {syncPeriod: 5s, tcpTimeout: 0s}`,
  )
  t.equal(args.at(-1), '--proxy-mode=ipvs')
  t.same(ignoredFields, ['ipvs.syncPeriod'])
})

t.test('all unsupported fields that affect traffic are rejected together', async (t) => {
  const text = `${header}nodePortAddresses: [10.0.0.0/8]\niptables: {masqueradeAll: true}`
  t.throws(() => parseProxyConfiguration(text), /nodePortAddresses, iptables.masqueradeAll/)
  t.throws(() => parseProxyConfiguration('kind: Pod'), /expected a KubeProxyConfiguration/)
})
