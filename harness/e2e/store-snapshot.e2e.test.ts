import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { hasEtcd } from '../processes/store-member.ts'
import { StoreProcesses } from '../processes/store-processes.ts'
import { skip } from '../../platform/testing/skip.ts'

t.setTimeout(300_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const root = ['--user', 'root:rootpw']

/** Writes keys with history, a lease and users, and compacts. */
async function fill(store: StoreProcesses, endpoint: string): Promise<void> {
  await store.untilCapable(endpoint)
  const ctl = async (...args: string[]) => {
    const ran = await store.etcdctl(endpoint, ...args)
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
    const store = new StoreProcesses(platform, `${tmpdir()}/skedia-e2e-from-etcd`)
    t.teardown(() => store.close())
    const etcd = await store.start({
      program: 'etcd',
      name: 'default',
      dataDir: `${store.dir}/etcd`,
      clientPort: 28_201,
      peerPort: 28_202,
    })
    await fill(store, etcd.endpoint)
    const file = `${store.dir}/etcd.snap`
    t.match(await store.etcdctl(etcd.endpoint, ...root, 'snapshot', 'save', file), { code: 0 })
    const keys = await store.keys(etcd.endpoint, ...root)
    const [ours, theirs] = await Promise.all([
      store.skedia('snapshot', 'status', file),
      store.etcdutl('snapshot', 'status', file),
    ])
    t.equal(ours.stdout, theirs.stdout)
    await etcd.stop()
    const members = ['m1', 'm2', 'm3'].map((name, index) => ({
      program: 'skedia' as const,
      name,
      dataDir: `${store.dir}/${name}`,
      clientPort: 28_203 + 2 * index,
      peerPort: 28_204 + 2 * index,
    }))
    const initialCluster = members
      .map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`)
      .join(',')
    for (const { name, dataDir } of members) {
      const flags = [`--name=${name}`, `--data-dir=${dataDir}`, `--initial-cluster=${initialCluster}`]
      t.match(await store.skedia('snapshot', 'restore', file, ...flags), { code: 0 })
    }
    const again = await store.skedia('snapshot', 'restore', file, `--data-dir=${store.dir}/m1`)
    t.match(again, { code: 73, stderr: /is not empty/ })
    const started = await Promise.all(members.map((member) => store.start({ ...member, initialCluster })))
    const [first] = started
    if (first === undefined) return
    for (const { endpoint } of started) t.strictSame(await store.keys(endpoint, ...root), keys)
    t.match(await store.etcdctl(first.endpoint, 'get', 'key1'), { stderr: /user name is empty/ })
    t.match(await store.etcdctl(first.endpoint, '--user', 'joe:joepw', 'get', 'key1'), { code: 0 })
    t.match(await store.etcdctl(first.endpoint, '--user', 'joe:joepw', 'put', 'key1', 'x'), {
      stderr: /permission denied/,
    })
    const old = await store.etcdctl(first.endpoint, ...root, 'get', 'key1', '--rev=15')
    t.match(old.stderr, /required revision has been compacted/)
  })

  void t.test("an etcd restored from Skedia's snapshot serves the same keys and users", async (t) => {
    const store = new StoreProcesses(platform, `${tmpdir()}/skedia-e2e-to-etcd`)
    t.teardown(() => store.close())
    const skedia = await store.start({
      program: 'skedia',
      name: 'm1',
      dataDir: `${store.dir}/m1`,
      clientPort: 28_211,
      peerPort: 28_212,
    })
    await fill(store, skedia.endpoint)
    const file = `${store.dir}/skedia.snap`
    t.match(await store.etcdctl(skedia.endpoint, ...root, 'snapshot', 'save', file), { code: 0 })
    const saved = await store.skedia(
      'snapshot',
      'save',
      `${store.dir}/own.snap`,
      `--endpoints=${skedia.endpoint}`,
      ...root,
    )
    t.match(saved, { code: 0, stdout: /saved at/ })
    const keys = await store.keys(skedia.endpoint, ...root)
    await skedia.stop()
    for (const each of [file, `${store.dir}/own.snap`]) {
      const theirs = await store.etcdutl('snapshot', 'status', each)
      t.match(theirs, { code: 0 })
      t.equal((await store.skedia('snapshot', 'status', each)).stdout, theirs.stdout)
    }
    const cluster = ['--name=e1', '--initial-cluster=e1=http://127.0.0.1:28214']
    const restored = await store.etcdutl(
      'snapshot',
      'restore',
      file,
      `--data-dir=${store.dir}/e1`,
      '--initial-advertise-peer-urls=http://127.0.0.1:28214',
      ...cluster,
    )
    t.match(restored, { code: 0 })
    const etcd = await store.start({
      program: 'etcd',
      name: 'e1',
      dataDir: `${store.dir}/e1`,
      clientPort: 28_213,
      peerPort: 28_214,
    })
    t.strictSame(await store.keys(etcd.endpoint, ...root), keys)
    t.match(await store.etcdctl(etcd.endpoint, '--user', 'joe:joepw', 'get', 'key1'), { code: 0 })
    t.match(await store.etcdctl(etcd.endpoint, '--user', 'joe:joepw', 'get', 'large'), {
      stderr: /permission denied/,
    })
    t.match(await store.etcdctl(etcd.endpoint, ...root, 'put', 'new', 'x'), { code: 0 })
    t.match(await store.etcdctl(etcd.endpoint, ...root, 'defrag'), { code: 0 })
  })
}
