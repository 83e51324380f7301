import { Command } from 'commander'
import t from 'tap'
import { type StoreConnectionFlags } from './store-connection.ts'
import { addStoreFlags } from './store-access.ts'
import { describeStore, parseServers } from './store-servers.ts'

function flagsOf(...args: readonly string[]): StoreConnectionFlags {
  const command = addStoreFlags(new Command().exitOverride())
  command.configureOutput({ writeErr: () => {} })
  return command.parse([...args], { from: 'user' }).opts<StoreConnectionFlags>()
}

void t.test('the scheme of --etcd-servers selects the protocol', (t) => {
  const protocolOf = (servers: string) => describeStore(flagsOf(`--etcd-servers=${servers}`)).protocol
  t.equal(protocolOf('skedia://127.0.0.1:6454,skedia://127.0.0.1:6455'), 'native')
  t.equal(protocolOf('http://127.0.0.1:2379'), 'etcd')
  t.equal(protocolOf('https://etcd-0.example.com:2379,https://[::1]:2379/'), 'etcd')
  t.same(parseServers('https://[::1]:2379/').addresses, [{ host: '::1', port: 2379 }])
  t.end()
})

void t.test('invalid URLs and mixed schemes are rejected', (t) => {
  t.throws(() => flagsOf('--etcd-servers=127.0.0.1:2379'), {
    message: /expected skedia:\/\/, http:\/\/ or https/,
  })
  t.throws(() => flagsOf('--etcd-servers=http://127.0.0.1'), { message: /expected <ip>:<port>/ })
  t.throws(() => flagsOf('--etcd-servers=http://a:1,https://b:2'), {
    message: /one protocol, found http, https/,
  })
  t.throws(() => flagsOf(), { message: /--etcd-servers/ })
  t.end()
})

void t.test('the prefix defaults to /registry and gets one leading slash', (t) => {
  t.equal(flagsOf('--etcd-servers=http://a:1').etcdPrefix, '/registry')
  for (const text of ['/one/two', 'one/two', '/one/two/'])
    t.equal(flagsOf('--etcd-servers=http://a:1', `--etcd-prefix=${text}`).etcdPrefix, '/one/two')
  t.throws(() => flagsOf('--etcd-servers=http://a:1', '--etcd-prefix=/'), { message: /expected a path/ })
  t.end()
})
