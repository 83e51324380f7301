import t from 'tap'
import { createNodeProcesses } from '../processes.ts'
import { createNodeNetwork } from './index.ts'

void t.test('a child accepts on an inherited listener, even after the parent has closed it', async (t) => {
  const network = createNodeNetwork((error) => t.fail(String(error)))
  const listener = await network.listenBytes({
    address: { host: '127.0.0.1', port: 0 },
    onConnection: (connection) => connection.cancel(),
  })
  const code = `
    const server = require('node:net').createServer((socket) => socket.end('child'))
    server.listen({ fd: 3 }, () => console.log('listens'))`
  const child = await createNodeProcesses().spawn({
    command: process.execPath,
    args: ['--eval', code],
    descriptors: listener.descriptor === undefined ? [] : [listener.descriptor],
  })
  await new Promise<void>((resolve) => {
    child.onLine = () => resolve()
  })
  await listener.close()
  const connection = await network.dialBytes({ address: listener.address, timeoutMs: 5_000 })
  t.equal(new TextDecoder().decode(await connection.read()), 'child')
  connection.cancel()
  child.kill('SIGKILL')
  await child.exited
  await t.rejects(network.dialBytes({ address: listener.address, timeoutMs: 5_000 }), {
    code: 'ECONNREFUSED',
  })
})
