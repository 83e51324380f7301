import t from 'tap'
import { parseKubeletConfigFile } from './config-file.ts'

const parse = (yaml: string) =>
  parseKubeletConfigFile(
    `apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n${yaml}`,
    '/etc/k',
  )

t.test('fields become flags, zero values are unset, and tuning fields are reported', async (t) => {
  const { flags, ignoredFields } = parse(`
authentication: {anonymous: {enabled: false}, webhook: {cacheTTL: 0s, enabled: true}, x509: {clientCAFile: ca.crt}}
cgroupDriver: systemd
clusterDNS: [10.96.0.10, 10.96.0.11]
containerRuntimeEndpoint: ""
evictionHard: {memory.available: 1Gi, nodefs.available: 0%}
logging: {options: {json: {infoBufferSize: "0"}}}
memorySwap: {}
registerWithTaints: [{key: a, effect: NoSchedule}]`)
  t.same(Object.fromEntries(flags), {
    '--client-ca-file': '/etc/k/ca.crt',
    '--cluster-dns': '10.96.0.10,10.96.0.11',
    '--eviction-hard': 'memory.available<1Gi,nodefs.available<0%',
    '--healthz-bind-address': '127.0.0.1:10248',
    '--register-with-taints': 'a=:NoSchedule',
  })
  t.same(ignoredFields, ['cgroupDriver'])
})

t.test('security settings and unknown fields are refused together', async (t) => {
  t.throws(
    () => parse('seccompDefault: true\nenableDebuggingHandlers: false\nmaxPod: 3'),
    /seccompDefault: true; enableDebuggingHandlers: false; maxPod: 3/,
  )
  t.throws(() => parseKubeletConfigFile('kind: Pod', '/'), /expected kind KubeletConfiguration/)
})
