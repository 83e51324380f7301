/** Serves and requests `http://far.test`, and prints the status. Run by `distant-host.kernel.test.ts`. */
import { createNodePlatform } from '../platform.ts'

const { network } = createNodePlatform({ component: 'test', logLevel: 'error' })
await network.listenHttp({
  address: { host: '127.0.0.1', port: 80 },
  tls: undefined,
  handler: { request: () => Promise.resolve({ status: 204, headers: {}, body: '' }) },
})
const client = network.httpClient({ tls: undefined, connectTimeoutMs: 10_000 })
const { status } = await client.request({ method: 'GET', url: 'http://far.test/', headers: {} })
process.stdout.write(`${status}`, () => process.exit(0))
