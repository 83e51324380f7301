import t from 'tap'
import type { KubeletConfig } from '../index.ts'
import { testContainer } from '../testing/pod-fixtures.ts'
import { SimulatedNode } from '../testing/simulated-node.ts'

/** The distinct contents of a running pod's one-hour token file, over 50 minutes. */
async function tokensOf(config: Partial<KubeletConfig>): Promise<readonly string[]> {
  const node = new SimulatedNode()
  const tokens = new Set<string>()
  const { writeFiles } = node.host.volumes
  node.host.volumes.writeFiles = (request) => {
    for (const { content } of request.files) tokens.add(Buffer.from(content).toString())
    return writeFiles(request)
  }
  await node.start(config)
  const sources = [{ serviceAccountToken: { path: 'token' } }]
  const containers = [testContainer('c', { volumeMounts: [{ name: 'token', mountPath: '/token' }] })]
  await node.create('web', { containers, volumes: [{ name: 'token', projected: { sources } }] })
  await node.run(50 * 60_000)
  t.same(await node.running(), ['web/c/0'])
  await node.stop()
  return [...tokens]
}

t.test('a token is renewed once before it expires', async (t) => {
  t.match(await tokensOf({}), { length: 2, 0: /^token-/, 1: /^token-/ })
})

t.test('with skipsTokens, the pod starts with an empty token', async (t) => {
  t.same(await tokensOf({ skipsTokens: true }), [''])
})
