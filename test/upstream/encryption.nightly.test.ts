/**
 * Runs kube-apiserver and Skedia's apiserver on one store. Each must read the Secrets that the other
 * encrypted.
 */
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { findKubeApiserver, KubeApiserver } from '../e2e/kube-apiserver.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

const upstream = findKubeApiserver()
const dir = `${tmpdir()}/skedia-encryption`
const path = '/api/v1/namespaces/default/secrets'

for (const provider of ['aesgcm', 'aescbc', 'secretbox']) {
  t.test(provider, { timeout: 300_000 }, async (t) => {
    if (upstream === undefined) return skip(t, 'needs kube-apiserver')
    const providers = [{ [provider]: { keys: [{ name: 'k', secret: btoa('k'.repeat(32)) }] } }]
    const resources = [{ resources: ['secrets'], providers }]
    const config = JSON.stringify({
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'EncryptionConfiguration',
      resources,
    })
    const store = new RealStoreCluster({ dir: `${dir}-store`, basePort: 11_900 })
    const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
    const both = {
      etcdUrls: [store.clientUrl(0)],
      flags: [`--encryption-provider-config=${t.testdir({ config })}/config`],
    }
    const servers = [
      new KubeApiserver(platform, {
        ...both,
        flags: [...both.flags, '--storage-media-type=application/json'],
        binary: upstream,
        dir: `${dir}-upstream`,
        port: 11_910,
      }),
      new KubeApiserver(platform, {
        ...both,
        binary: resolve('bin/skedia.js'),
        leadingArgs: ['apiserver'],
        dir,
        port: 11_911,
      }),
    ]
    t.teardown(() => Promise.all([...servers, store].map((one) => one.close())))
    await store.start(1)
    const data = { a: btoa('b') }
    for (const server of servers) {
      await server.start()
      t.match(await server.request('POST', path, { metadata: { generateName: 's' }, data }), { status: 201 })
    }
    for (const server of servers)
      t.match(await server.request('GET', path), { body: { items: [{ data }, { data }] } })
  })
}
