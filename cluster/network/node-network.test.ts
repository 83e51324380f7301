import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { chooseNetworkIndex } from './node-network.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })

function indexWith(routes: readonly string[], ranges: Parameters<typeof chooseNetworkIndex>[2] = {}) {
  const stdout = routes.map((route) => `${route} dev eth0\n`).join('')
  const run = async () => ({ code: 0, signal: undefined, stdout, stderr: '' })
  return chooseNetworkIndex({ ...platform, processes: { ...platform.processes, run } }, new Set(), ranges)
}

t.test("a cluster's own ranges avoid the host's routes and the user's ranges", async (t) => {
  t.equal(await indexWith(['default', '10.0.0.0/8']), 0)
  t.equal(await indexWith(['10.64.0.0/10', '10.243.0.7']), 2)
  t.equal(await indexWith([], { serviceCidr: '10.64.0.0/15' }), 2)
  t.equal(await indexWith(['10.244.0.0/16'], { podCidr: '172.20.0.0/16' }), 0)
})

t.test('a pod range that the host routes is refused, unless the cluster is rootless', async (t) => {
  const podCidr = '172.17.0.0/16'
  await t.rejects(indexWith([podCidr], { podCidr }), /cannot use the pod range/)
  t.equal(await indexWith([podCidr], { podCidr, isRootless: true }), 0)
})
