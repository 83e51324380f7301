/** A process that serves clients until its input ends; prints its port. */
import { createNodeNetwork } from './index.ts'

const network = createNodeNetwork((error) => {
  throw error
})
const listener = await network.listenClients({
  address: { host: '127.0.0.1', port: 0 },
  tls: undefined,
  frameBytesMax: 1000,
  messageBytesMax: 1000,
  onFrames: (connection) => connection.close(),
  http: { request: () => Promise.resolve({ status: 204, headers: {} }) },
  grpc: () => {},
})
process.stdout.write(`${listener.address.port}\n`)
process.stdin.on('end', () => process.exit()).resume()
