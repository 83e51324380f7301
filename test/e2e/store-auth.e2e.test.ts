import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import * as auth from '../../store/etcd-protocol/auth.ts'
import * as kv from '../../store/etcd-protocol/kv.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { etcdctl, hasEtcd, untilCapable } from '../processes/store-tools.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(300_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const bytes = (text: string) => new TextEncoder().encode(text)

function channelTo(port: number) {
  return platform.network.grpcChannel({
    address: { host: '127.0.0.1', port },
    connectTimeoutMs: 5_000,
    messageBytesMax: 1024 * 1024,
  })
}

void t.test('a JWT is accepted until it expires, then rejected as in etcd', async (t) => {
  const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-jwt`, basePort: 28_221 })
  store.clear()
  t.teardown(() => store.close())
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  writeFileSync(`${store.dir}/priv.pem`, privateKey.export({ type: 'pkcs8', format: 'pem' }))
  writeFileSync(`${store.dir}/pub.pem`, publicKey.export({ type: 'spki', format: 'pem' }))
  const keys = `pub-key=${store.dir}/pub.pem,priv-key=${store.dir}/priv.pem`
  await store.serve(0, { flags: [`--auth-token=jwt,sign-method=RS256,${keys},ttl=6s`] })
  const channel = channelTo(28_221)
  t.teardown(() => channel.close())
  await untilCapable(platform, store.clientAddress(0))
  const call = (path: string, message: Uint8Array, token?: string) =>
    channel.unary(`/etcdserverpb.${path}`, message, {
      timeoutMs: 10_000,
      metadata: token === undefined ? {} : { token },
    })
  await call('Auth/UserAdd', auth.UserAddRequest.encode({ name: 'root', password: 'r' }))
  await call('Auth/UserGrantRole', auth.UserGrantRoleRequest.encode({ user: 'root', role: 'root' }))
  await call('Auth/AuthEnable', new Uint8Array(0))
  const request = auth.AuthenticateRequest.encode({ name: 'root', password: 'r' })
  const { token } = auth.AuthenticateResponse.decode(await call('Auth/Authenticate', request))
  t.equal(token.split('.').length, 3)
  const range = kv.EtcdRangeRequest.encode({ key: bytes('a') })
  t.ok(await call('KV/Range', range, token))
  await t.rejects(call('KV/Range', range), { code: 3, message: 'etcdserver: user name is empty' })
  await sleep(platform.clock, 7_000)
  await t.rejects(call('KV/Range', range, token), { code: 16, message: 'etcdserver: invalid auth token' })
})

if (!hasEtcd()) {
  skip(t, 'needs etcdctl (Debian package etcd-client)')
} else {
  void t.test('etcdctl manages users and roles, and permissions apply while auth is enabled', async (t) => {
    const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-auth`, basePort: 28_231 })
    store.clear()
    t.teardown(() => store.close())
    const endpoint = await store.serve(0)
    const says = async (args: string, expected: string | RegExp, user?: string) => {
      const flags = user === undefined ? [] : ['--user', user]
      const { stdout, stderr } = await etcdctl(endpoint, ...flags, ...args.split(' '))
      t.match(`${stdout}${stderr}`, expected, args)
    }
    const root = 'root:rootpw'
    const joe = 'joe:joepw'
    await untilCapable(platform, store.clientAddress(0))
    await says('auth enable', 'root user does not exist')
    await says('user add root:rootpw', 'User root created')
    await says('user add root:again', 'user name already exists')
    await says('user add joe:joepw', 'User joe created')
    await says('role add reader', 'Role reader created')
    await says('role grant-permission reader read a', 'Role reader updated')
    await says('role grant-permission reader readwrite b c', 'Role reader updated')
    await says('user grant-role joe reader', 'Role reader is granted to user joe')
    await says('auth enable', 'Authentication Enabled')
    await says('put a 1', 'user name is empty')
    await says('put a 1', 'OK', root)
    await says('get a', /a\n1/, joe)
    await says('put a 2', 'permission denied', joe)
    await says('put b 2', 'OK', joe)
    await says('get a --prefix', 'permission denied', joe)
    await says('get b', 'authentication failed, invalid user ID or password', 'joe:wrong')
    await says('get b', 'authentication failed', 'nobody:x')
    await says('user list', 'permission denied', joe)
    await says('user get joe', 'Roles: reader', joe)
    await says('member list', 'started', joe)
    await says('snapshot save /dev/null', 'permission denied', joe)
    await says('role revoke-permission reader b c', 'is revoked from role reader', root)
    await says('put b 3', 'permission denied', joe)
    await says('user delete root', 'invalid auth management', root)
    await says('role list', /reader\nroot/, root)
    await says('auth disable', 'Authentication Disabled', root)
    await says('put a 4', 'OK')
  })
}
