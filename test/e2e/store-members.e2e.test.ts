/**
 * Membership changes with real processes: `skedia member replace`, the exit of the replaced member, clients
 * that outlive all their initial endpoints, and recovery as a single-member cluster.
 */
import { execFile } from 'node:child_process'
import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { createStoreClient } from '../../store/client/index.ts'
import { pollUntil } from '../../harness/real/children.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'

t.setTimeout(240_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const encode = (text: string) => new TextEncoder().encode(text)

function skedia(...args: readonly string[]): Promise<{ readonly code: number; readonly stdout: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, ['bin/skedia.js', ...args], (error, stdout) => {
      resolve({ code: typeof error?.code === 'number' ? error.code : 0, stdout })
    })
  })
}

void t.test('three members are replaced one by one without disrupting a writer', async (t) => {
  const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-members`, basePort: 27_700 })
  t.teardown(() => store.close())
  await store.start(3)
  const client = createStoreClient(platform, {
    endpoints: [0, 1, 2].map((index) => store.clientAddress(index)),
    tls: undefined,
  })
  t.teardown(() => client.close())
  let written = 0
  const put = async () => {
    written += 1
    const operation = { type: 'put' as const, key: encode(`k${written}`), value: encode('v') }
    await client.txn({ compare: [], success: [operation], failure: [] }, { timeoutMs: 20_000 })
  }
  await put()
  for (const old of [0, 1, 2]) {
    const next = old + 3
    let id = ''
    await pollUntil(`the id of s${old + 1}`, async () => {
      id = (await client.status())[old]?.status?.id ?? ''
      return id !== ''
    })
    const flags = [`--peer-urls=${store.peerUrl(next)}`, `--endpoints=${store.clientUrl(old)}`]
    await pollUntil('the replacement is accepted', async () => {
      await put()
      return (await skedia('member', 'replace', id, `s${next + 1}`, ...flags)).code === 0
    })
    const gone = new Promise<number | null>((resolve) => {
      store.child(old)?.once('exit', (code) => resolve(code))
    })
    store.spawn(next, { members: [old, next], state: 'existing' })
    t.equal(await gone, 1, `s${old + 1} exits by itself`)
    t.match(store.log(old), /was removed from the cluster/)
    for (let i = 0; i < 20; i += 1) await put()
  }
  const { count } = await client.range({ key: encode('k'), rangeEnd: encode('l'), countOnly: true })
  t.equal(count, written, 'every acknowledged write is stored')
  // Two of the three remaining members are lost permanently.
  for (const index of [3, 4]) await store.stop(index, 'SIGKILL')
  await store.stop(5, 'SIGTERM')
  store.spawn(5, { members: [5], state: 'existing', flags: ['--force-new-cluster'] })
  await store.untilListening(5)
  await pollUntil('the last member accepts writes', () =>
    put().then(
      () => true,
      () => false,
    ),
  )
  t.match(store.log(5), /force-new-cluster: s6 becomes the only member/)
  const after = await client.range({ key: encode('k'), rangeEnd: encode('l'), countOnly: true })
  t.ok(after.count > count, `${after.count} keys`)
})
