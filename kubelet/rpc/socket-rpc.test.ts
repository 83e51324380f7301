import { mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { method } from './method.ts'
import { listenRpc, RpcClient } from './socket-rpc.ts'

const { network } = createNodePlatform({ component: 'test', logLevel: 'error' })

t.test("a driver's socket is reached although its path on the host is too long for an address", async (t) => {
  if (process.platform !== 'linux') return skip(t, 'needs Linux')
  const root = mkdtempSync('/tmp/skedia-')
  const directory = `${root}/${'d'.repeat(120)}`
  const listener = await listenRpc(network, `${root}/a.sock`, (call) => {
    call.onMessage = () => call.reply(new Uint8Array())
  })
  t.teardown(() => listener.close().then(() => rmSync(root, { recursive: true })))
  const call = () => {
    const client = new RpcClient(network, `${directory}/a.sock`)
    return client.call(method('a.B', 'C', {}, {}), {}).finally(() => client.close())
  }
  await t.rejects(call(), /ENOENT/)
  mkdirSync(directory)
  renameSync(`${root}/a.sock`, `${directory}/a.sock`)
  t.same(await call(), {})
})
