/** A client that uses the Endpoints `kubernetes` survives the loss of any apiserver. */
import { existsSync } from 'node:fs'
import t from 'tap'
import { nightly, skipFile } from '../../lib/platform/testing/skip.ts'
import { apiSubsets, reachableFrom, startEndpointsClient } from './api-endpoints.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl() || !existsSync('/usr/bin/curl')) skipFile(t, 'needs kubectl and curl')

const basePort = 25_600
const cluster = new E2eCluster('api-endpoints', basePort)

t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())

void t.test(
  'each apiserver has an address of its own in one subset',
  { timeout: testTimeoutMs, ...nightly },
  async (t) => {
    await cluster.create('--members=1', '--runtime=runc', '--ip-family=dual')
    const hosts = await cluster.waitFor('two addresses in one subset', 30_000, async () => {
      const [first, second] = await apiSubsets(cluster)
      return !second && first?.addresses?.length === 2 && first.addresses.map(({ ip }) => ip)
    })
    const port = basePort + 1
    t.match(await apiSubsets(cluster), [{ ports: [{ name: 'https', port }] }])
    const endpoints = hosts.map((host) => `${host}:${port}`)
    await Promise.all([
      startEndpointsClient(cluster, 'by-endpoints', hosts, [port]),
      startEndpointsClient(cluster, 'by-own-ports', hosts.slice(0, 1), [port, port + 1]),
    ])
    const all = [...endpoints, '10.96.0.1:443']
    for (const [at, name] of ['a1', 'a2'].entries()) {
      await cluster.waitFor(
        'both apiservers',
        60_000,
        async () => (await reachableFrom(cluster, 'by-endpoints', all)).length === all.length,
      )
      await cluster.mustSkedia('kill', name, '--no-measure')
      for (const pod of ['by-endpoints', 'by-own-ports'])
        t.same(await reachableFrom(cluster, pod, all), all.toSpliced(at, 1), `${pod} without ${name}`)
      await cluster.mustSkedia('start', name)
    }
  },
)
