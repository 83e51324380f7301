/** Many simulated nodes in one process, with shared credentials and with their own. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { issueCertificate } from '../../lib/platform/node/certificates.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { E2eUser } from './user.ts'

const cluster = new E2eCluster('fake-nodes', 22_800)
const user = new E2eUser(cluster)
const options = { timeout: testTimeoutMs }
t.setTimeout(2 * testTimeoutMs)
t.teardown(async () => {
  user.close()
  await cluster.purge()
})

await t.test(
  'the fake nodes of a cluster run pods, and the apiserver reaches each of them',
  { ...options },
  async (t) => {
    await cluster.create('--minimal', '--runtime=fake', '--nodes=0', '--fake-nodes=2')
    await user.createDeployment('web', 'skedia.local/web:1', 2)
    await user.rolledOut('web')
    for (const name of ['fake-1', 'fake-2'])
      t.match(await user.client.read(`/api/v1/nodes/${name}/proxy/stats/summary`), {
        node: { nodeName: name },
      })
  },
)

await t.test('a directory with the credentials of each node serves as well', { ...options }, async (t) => {
  await cluster.mustSkedia('kill', 'fake', '--no-measure')
  const pki = `${cluster.dir}/pki`
  const own = `${cluster.dir}/own`
  const read = (name: string) => readFileSync(`${pki}/${name}`, 'utf8')
  const authority = { certificate: read('ca.crt'), privateKey: read('ca.key') }
  mkdirSync(own)
  for (const name of ['fake-1', 'fake-2', 'fake-3']) {
    const { certificate, privateKey } = await issueCertificate(authority, {
      commonName: `system:node:${name}`,
      organizations: ['system:nodes'],
      ipAddresses: ['127.0.0.1'],
      usages: ['client', 'server'],
    })
    writeFileSync(`${own}/${name}-server.crt`, certificate)
    writeFileSync(`${own}/${name}-server.key`, privateKey)
    const kubeconfig = read('fake.kubeconfig').replaceAll(`${pki}/fake.`, `${own}/${name}-server.`)
    writeFileSync(`${own}/${name}.kubeconfig`, kubeconfig)
  }
  const kubelet = await cluster.spawn(process.execPath, [
    'bin/skedia.js',
    'kubelet',
    `--kubeconfig=${own}`,
    '--fake-nodes=3',
    '--node-ip=127.0.0.1',
    `--root-dir=${own}`,
    `--client-ca-file=${pki}/ca.crt`,
    '--container-runtime=fake',
  ])
  t.teardown(() => {
    kubelet.kill('SIGKILL')
  })
  await cluster.waitFor('the third node', 60_000, async () => (await user.readyNodes()).includes('fake-3'))
  t.match(await user.client.read('/api/v1/nodes/fake-3/proxy/stats/summary'), {
    node: { nodeName: 'fake-3' },
  })
})
