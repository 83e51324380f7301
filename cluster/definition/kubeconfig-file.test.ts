import t from 'tap'
import { parseKubeconfig } from '../../lib/client/kubeconfig.ts'
import { type KubeconfigOptions, kubeconfigText } from './kubeconfig-file.ts'

const options: KubeconfigOptions = {
  name: 'skedia-blue',
  server: 'https://127.0.0.1:6443',
  credentials: { type: 'embedded', ca: 'CA\n', certificate: 'CERT\n', key: 'KEY\n' },
}

void t.test('YAML and JSON kubeconfigs yield the same identity', async (t) => {
  for (const form of ['yaml', 'json'] as const) {
    t.match(
      await parseKubeconfig(kubeconfigText(options, form)),
      {
        contextName: 'skedia-blue',
        server: 'https://127.0.0.1:6443',
        tls: { certificateAuthority: 'CA\n', certificate: 'CERT\n', privateKey: 'KEY\n' },
      },
      form,
    )
  }
})

void t.test('paths with spaces and colons are preserved', async (t) => {
  const path = '/home/ada lovelace/a: b/ca.crt'
  const credentials = { type: 'files' as const, ca: path, certificate: path, key: path }
  const readFile = (requested: string) => `content of ${requested}`
  for (const form of ['yaml', 'json'] as const) {
    const context = await parseKubeconfig(kubeconfigText({ ...options, credentials }, form), { readFile })
    t.equal(context.tls.certificateAuthority, `content of ${path}`, form)
  }
})
