import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { etcdctl, etcdutl, hasEtcd, keysAt, skedia, untilCapable } from '../processes/store-tools.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(300_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
/** The dial timeout, by default 2 s, includes the login and therefore the first election. */
const root = ['--user', 'root:rootpw', '--dial-timeout=30s']

/** Writes keys with history, a lease and users, and compacts. */
async function fill(store: RealStoreCluster): Promise<void> {
  const endpoint = store.clientUrl(0)
  await untilCapable(platform, store.clientAddress(0))
  const ctl = async (...args: string[]) => {
    const ran = await etcdctl(endpoint, ...args)
    if (ran.code !== 0) throw new Error(`etcdctl ${args.join(' ')}: ${ran.stderr}`)
    return ran.stdout
  }
  for (let index = 0; index < 20; index += 1) await ctl('put', `key${index % 10}`, `value ${index}`)
  await ctl('put', 'large', 'x'.repeat(100_000))
  await ctl('del', 'key3')
  const [, lease = ''] = /lease ([0-9a-f]+)/.exec(await ctl('lease', 'grant', '3000')) ?? []
  await ctl('put', 'leased', 'y', `--lease=${lease}`)
  await ctl('compact', '12')
  await ctl('user', 'add', 'root:rootpw')
  await ctl('user', 'add', 'joe:joepw')
  await ctl('role', 'add', 'keys')
  await ctl('role', 'grant-permission', 'keys', 'read', '--prefix', 'key')
  await ctl('user', 'grant-role', 'joe', 'keys')
  await ctl('auth', 'enable')
}

if (!hasEtcd()) {
  skip(t, 'needs etcd (Debian packages etcd-server and etcd-client)')
} else {
  void t.test("three members restored from etcd's snapshot serve the same keys and users", async (t) => {
    const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-from-etcd`, basePort: 28_201 })
    store.clear()
    t.teardown(() => store.close())
    const etcd = await store.serve(0, { program: 'etcd' })
    await fill(store)
    const file = `${store.dir}/etcd.snap`
    t.match(await etcdctl(etcd, ...root, 'snapshot', 'save', file), { code: 0 })
    const keys = await keysAt(etcd, ...root)
    const [ours, theirs] = await Promise.all([
      skedia('snapshot', 'status', file),
      etcdutl('snapshot', 'status', file),
    ])
    t.equal(ours.stdout, theirs.stdout)
    await store.stop(0, 'SIGTERM')
    const members = [1, 2, 3]
    const initialCluster = members.map((index) => `s${index + 1}=${store.peerUrl(index)}`).join(',')
    for (const index of members) {
      const flags = [
        `--name=s${index + 1}`,
        `--data-dir=${store.dataDir(index)}`,
        `--initial-cluster=${initialCluster}`,
      ]
      t.match(await skedia('snapshot', 'restore', file, ...flags, '--initial-cluster-token=skedia-e2e'), {
        code: 0,
      })
    }
    const again = await skedia('snapshot', 'restore', file, `--data-dir=${store.dataDir(1)}`)
    t.match(again, { code: 73, stderr: /is not empty/ })
    const started = await Promise.all(members.map((index) => store.serve(index, { members })))
    const first = store.clientUrl(1)
    for (const endpoint of started) t.strictSame(await keysAt(endpoint, ...root), keys)
    t.match(await etcdctl(first, 'get', 'key1'), { stderr: /user name is empty/ })
    t.match(await etcdctl(first, '--user', 'joe:joepw', 'get', 'key1'), { code: 0 })
    t.match(await etcdctl(first, '--user', 'joe:joepw', 'put', 'key1', 'x'), {
      stderr: /permission denied/,
    })
    const old = await etcdctl(first, ...root, 'get', 'key1', '--rev=15')
    t.match(old.stderr, /required revision has been compacted/)
  })

  void t.test("an etcd restored from Skedia's snapshot serves the same keys and users", async (t) => {
    const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-to-etcd`, basePort: 28_211 })
    store.clear()
    t.teardown(() => store.close())
    const source = await store.serve(0)
    await fill(store)
    const file = `${store.dir}/skedia.snap`
    t.match(await etcdctl(source, ...root, 'snapshot', 'save', file), { code: 0 })
    const saved = await skedia(
      'snapshot',
      'save',
      `${store.dir}/own.snap`,
      `--endpoints=${source}`,
      '--user=root:rootpw',
    )
    t.match(saved, { code: 0, stdout: /saved at/ })
    const keys = await keysAt(source, ...root)
    await store.stop(0, 'SIGTERM')
    for (const each of [file, `${store.dir}/own.snap`]) {
      const theirs = await etcdutl('snapshot', 'status', each)
      t.match(theirs, { code: 0 })
      t.equal((await skedia('snapshot', 'status', each)).stdout, theirs.stdout)
    }
    const cluster = ['--name=s2', '--initial-cluster=s2=http://127.0.0.1:28214']
    const restored = await etcdutl(
      'snapshot',
      'restore',
      file,
      `--data-dir=${store.dataDir(1)}`,
      '--initial-advertise-peer-urls=http://127.0.0.1:28214',
      ...cluster,
    )
    t.match(restored, { code: 0 })
    const etcd = await store.serve(1, { program: 'etcd' })
    t.strictSame(await keysAt(etcd, ...root), keys)
    t.match(await etcdctl(etcd, '--user', 'joe:joepw', 'get', 'key1'), { code: 0 })
    t.match(await etcdctl(etcd, '--user', 'joe:joepw', 'get', 'large'), {
      stderr: /permission denied/,
    })
    t.match(await etcdctl(etcd, ...root, 'put', 'new', 'x'), { code: 0 })
    t.match(await etcdctl(etcd, ...root, 'defrag'), { code: 0 })
  })
}
