/**
 * Runs routine etcdctl commands (Debian package etcd-client) against three store members. The expected output
 * is that of etcd 3.4.
 */
import { tmpdir } from 'node:os'
import t from 'tap'
import { pollUntil } from '../../harness/real/children.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { Etcdctl, etcdctlPath, type RunningCtl } from './etcdctl.ts'

t.setTimeout(600_000)

const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-etcdctl`, basePort: 27_600 })
const urls = [0, 1, 2].map((index) => store.clientUrl(index))
const ctl = new Etcdctl(urls)

/** Waits for `count` keys under `prefix`. Each lock or election contender has one. */
function untilKeys(prefix: string, count: number): Promise<void> {
  return pollUntil(`${count} keys under ${prefix}`, async () => {
    const keys = await ctl.must(['get', '--prefix', '--keys-only', prefix])
    return keys.split('\n').filter((line) => line !== '').length === count
  })
}

/** Waits until all members have been connected for 5 s, which a membership change requires, as in etcd. */
function untilHealthy(): Promise<void> {
  return pollUntil('all voters to count as healthy', async () => {
    return (await store.metrics('skedia_store_healthy_voters', 3)).every((voters) => voters === 3)
  })
}

async function end(running: RunningCtl): Promise<void> {
  running.child.kill('SIGINT')
  await running.ended
}

interface Endpoint {
  readonly url: string
  readonly id: string
  readonly isLeader: boolean
}

async function endpoints(): Promise<readonly Endpoint[]> {
  const lines = (await ctl.must(['endpoint', 'status'])).split('\n')
  return lines.map((line) => {
    const [url = '', id = '', , , isLeader] = line.split(', ')
    return { url, id, isLeader: isLeader === 'true' }
  })
}

async function leader(): Promise<Endpoint> {
  const found = (await endpoints()).find(({ isLeader }) => isLeader)
  if (found === undefined) throw new Error('nobody leads')
  return found
}

if (etcdctlPath === undefined) {
  t.fail('etcdctl is missing: install the Debian package etcd-client')
} else {
  t.before(async () => {
    await store.start(3)
    await pollUntil('a leader', async () => (await ctl.run(['endpoint', 'health'])).code === 0)
  })
  t.teardown(() => store.close())

  void t.test('put, get and del in all their forms', async (t) => {
    t.equal(await ctl.must(['put', 'fruit/apple', 'red']), 'OK')
    await ctl.must(['put', 'fruit/pear', 'green'])
    await ctl.must(['put', 'fruit/plum', 'blue'])
    t.equal(await ctl.must(['get', 'fruit/apple']), 'fruit/apple\nred')
    t.equal(await ctl.must(['get', '--print-value-only', 'fruit/pear']), 'green')
    t.equal(
      await ctl.must(['get', '--prefix', '--keys-only', 'fruit/']),
      'fruit/apple\n\nfruit/pear\n\nfruit/plum',
    )
    t.equal(
      await ctl.must([
        'get',
        '--prefix',
        '--sort-by=VALUE',
        '--order=ASCEND',
        '--print-value-only',
        'fruit/',
      ]),
      'blue\ngreen\nred',
    )
    t.equal(await ctl.must(['get', 'fruit/a', 'fruit/pf', '--limit=1', '--keys-only']), 'fruit/apple')
    const { header } = JSON.parse(await ctl.must(['put', 'fruit/apple', 'yellow', '-w=json']))
    t.equal(
      await ctl.must(['get', `--rev=${header.revision - 1}`, '--print-value-only', 'fruit/apple']),
      'red',
    )
    t.equal(await ctl.must(['put', '--prev-kv', 'fruit/apple', 'brown']), 'OK\nfruit/apple\nyellow')
    t.equal(await ctl.must(['del', 'fruit/apple', '--prev-kv']), '1\nfruit/apple\nbrown')
    t.equal(await ctl.must(['del', '--prefix', 'fruit/']), '2')
    t.equal(await ctl.must(['get', '--prefix', 'fruit/']), '')
    for (const url of urls) {
      await ctl.must(['put', 'everywhere', url], { endpoints: [url] })
      t.equal(await ctl.must(['get', '--print-value-only', 'everywhere'], { endpoints: [url] }), url)
    }
  })

  void t.test('a transaction takes one of its two branches', async (t) => {
    await ctl.must(['put', 'account', '100'])
    const transfer = 'value("account") = "100"\n\nput account 70\nget account\n\nput failed yes\n\n'
    t.equal(await ctl.must(['txn'], { input: transfer }), 'SUCCESS\n\nOK\n\naccount\n70')
    t.equal(await ctl.must(['txn'], { input: transfer }), 'FAILURE\n\nOK')
    t.equal(await ctl.must(['get', '--print-value-only', 'account']), '70')
    const versions = 'mod("account") > "1"\nver("account") = "2"\n\ndel account\n\n\n'
    t.equal(await ctl.must(['txn'], { input: versions }), 'SUCCESS\n\n1')
  })

  void t.test('a watch delivers new and past changes', async (t) => {
    const { header } = JSON.parse(await ctl.must(['put', 'news/0', 'old', '-w=json']))
    const now = ctl.begin(['watch', '--prefix', 'news/', '--prev-kv'])
    const past = ctl.begin(['watch', '--prefix', `--rev=${header.revision}`, 'news/'])
    await pollUntil('both watches', async () => {
      const watchers = await store.metrics('etcd_debugging_mvcc_watcher_total', 3)
      return past.stdout().includes('old') && watchers.reduce((sum, each) => sum + each) === 2
    })
    await ctl.must(['put', 'news/1', 'first'])
    await ctl.must(['put', 'news/1', 'second'])
    await ctl.must(['del', 'news/1'])
    await pollUntil('three events', () => now.stdout().includes('DELETE') && past.stdout().includes('DELETE'))
    t.equal(
      now.stdout(),
      'PUT\nnews/1\nfirst\nPUT\nnews/1\nfirst\nnews/1\nsecond\nDELETE\nnews/1\nsecond\nnews/1\n\n',
    )
    t.equal(past.stdout(), 'PUT\nnews/0\nold\nPUT\nnews/1\nfirst\nPUT\nnews/1\nsecond\nDELETE\nnews/1\n\n')
    await end(now)
    await end(past)
  })

  void t.test('a lease is renewed, and its keys are deleted with it', async (t) => {
    const granted = await ctl.must(['lease', 'grant', '60'])
    const id = /^lease ([0-9a-f]+) granted with TTL\(60s\)$/.exec(granted)?.[1] ?? ''
    t.ok(id, granted)
    await ctl.must(['put', `--lease=${id}`, 'session/me', 'here'])
    t.match(
      await ctl.must(['lease', 'timetolive', id, '--keys']),
      new RegExp(
        `^lease ${id} granted with TTL\\(60s\\), remaining\\([3-6]\\ds\\), attached keys\\(\\[session/me\\]\\)$`,
      ),
    )
    t.equal(await ctl.must(['lease', 'keep-alive', '--once', id]), `lease ${id} keepalived with TTL(60)`)
    t.match(await ctl.must(['lease', 'list']), new RegExp(`^found 1 leases\n${id}$`))
    t.equal(await ctl.must(['lease', 'revoke', id]), `lease ${id} revoked`)
    t.equal(await ctl.must(['get', 'session/me']), '')
    t.equal(await ctl.must(['lease', 'timetolive', id]), `lease ${id} already expired`)
    t.match(await ctl.mustFail(['lease', 'revoke', id]), /etcdserver: requested lease not found/)
  })

  void t.test('a lock has one holder and passes to a waiter', async (t) => {
    t.equal(await ctl.must(['lock', 'door', 'echo', 'inside']), 'inside')
    const first = ctl.begin(['lock', 'door'])
    await pollUntil('the first holder', () => first.stdout().startsWith('door/'))
    const second = ctl.begin(['lock', 'door'])
    await untilKeys('door/', 2)
    t.equal(second.stdout(), '', 'the second waits')
    await end(first)
    await pollUntil('the second holder', () => second.stdout().startsWith('door/'))
    t.not(second.stdout(), first.stdout())
    await end(second)
    t.equal(await ctl.must(['get', '--prefix', 'door']), '', 'no lock keys remain')
  })

  void t.test('an election has one observable winner and a successor', async (t) => {
    const first = ctl.begin(['elect', 'chair', 'ann'])
    await pollUntil('ann', () => first.stdout().includes('ann'))
    const observer = ctl.begin(['elect', '-l', 'chair'])
    await pollUntil('ann to be seen', () => observer.stdout().includes('ann'))
    const second = ctl.begin(['elect', 'chair', 'bob'])
    await untilKeys('chair/', 2)
    t.equal(second.stdout(), '')
    await end(first)
    await pollUntil('bob', () => second.stdout().includes('bob') && observer.stdout().includes('bob'))
    await end(second)
    await end(observer)
  })

  void t.test('endpoints report health, status and data hash', async (t) => {
    for (const args of [
      ['endpoint', 'health'],
      ['endpoint', 'health', '--cluster'],
    ]) {
      const { code, stdout, stderr } = await ctl.run(args)
      t.equal(code, 0)
      for (const url of urls)
        t.match(`${stdout}${stderr}`, new RegExp(`${url} is healthy: successfully committed proposal`))
    }
    const found = await endpoints()
    t.equal(found.filter(({ isLeader }) => isLeader).length, 1)
    t.match(
      await ctl.must(['endpoint', 'status', '-w=table']),
      /\| +ENDPOINT +\| +ID +\| VERSION \| DB SIZE \|/,
    )
    // Each member hashes what it has applied, and one may lag briefly.
    await pollUntil('all to have the same hash', async () => {
      const lines = (await ctl.must(['endpoint', 'hashkv'])).split('\n')
      const hashes = new Set(lines.map((line) => line.split(', ')[1]))
      return hashes.size === 1 && !hashes.has('0')
    })
  })

  void t.test('compaction removes history, and defragmentation does not interrupt service', async (t) => {
    await ctl.must(['put', 'history', '1'])
    const { header } = JSON.parse(await ctl.must(['put', 'history', '2', '-w=json']))
    t.equal(await ctl.must(['compaction', `${header.revision}`]), `compacted revision ${header.revision}`)
    t.match(
      await ctl.mustFail(['get', `--rev=${header.revision - 1}`, 'history']),
      /etcdserver: mvcc: required revision has been compacted/,
    )
    t.match(
      await ctl.mustFail(['compaction', `${header.revision + 1000}`]),
      /etcdserver: mvcc: required revision is a future revision/,
    )
    t.match(
      await ctl.mustFail(['compaction', '--physical', `${header.revision}`]),
      /etcdserver: mvcc: required revision has been compacted/,
    )
    const defragmented = await ctl.must(['defrag'])
    for (const url of urls) t.match(defragmented, `Finished defragmenting etcd member[${url}]`)
    t.equal(await ctl.must(['get', '--print-value-only', 'history']), '2')
  })

  void t.test('a snapshot can be saved and inspected', async (t) => {
    const file = `${store.dataDir(0)}.snapshot`
    const [first = ''] = urls
    // A linearizable read ensures that this member has applied all writes.
    await ctl.must(['get', 'history'], { endpoints: [first] })
    t.match(await ctl.must(['snapshot', 'save', file], { endpoints: [first] }), /Snapshot saved at/)
    const status = JSON.parse(await ctl.must(['snapshot', 'status', file, '-w=json']))
    const [{ Status: live }] = JSON.parse(
      await ctl.must(['endpoint', 'status', '-w=json'], { endpoints: [first] }),
    )
    t.equal(status.revision, live.header.revision)
    t.ok(status.totalKey > 0 && status.totalSize > 0)
  })

  void t.test('members are listed, added as learners, promoted, changed and removed', async (t) => {
    const started = await ctl.must(['member', 'list'])
    for (const index of [0, 1, 2])
      t.match(started, `started, s${index + 1}, ${store.peerUrl(index)}, ${store.clientUrl(index)}, false`)
    await untilHealthy()
    const added = await ctl.must(['member', 'add', 's4', '--learner', `--peer-urls=${store.peerUrl(3)}`])
    t.match(added, /ETCD_INITIAL_CLUSTER_STATE="existing"/)
    // etcdctl prints a leading zero in an id as a space.
    const id = /^Member +([0-9a-f]+) added to cluster/.exec(added)?.[1] ?? ''
    // A member lists what it has applied, and may lag briefly.
    const listed = (line: string, isListed = true) =>
      pollUntil(
        `${line} to be ${isListed ? 'listed' : 'unlisted'}`,
        async () => (await ctl.must(['member', 'list'])).includes(line) === isListed,
      )
    await listed(`${id}, unstarted, , ${store.peerUrl(3)}, , true`)
    t.match(
      await ctl.mustFail(['member', 'promote', id]),
      /can only promote a learner member which is in sync with leader/,
    )
    store.spawn(3, { members: [0, 1, 2, 3], state: 'existing' })
    await store.untilListening(3)
    await pollUntil(
      'the learner to be promoted',
      async () => (await ctl.run(['member', 'promote', id])).code === 0,
    )
    await listed(`${id}, started, s4, ${store.peerUrl(3)}, ${store.clientUrl(3)}, false`)
    await ctl.must(['put', 'through the fourth', 'yes'], { endpoints: [store.clientUrl(3)] })
    t.match(await ctl.must(['member', 'remove', id]), `${id} removed from cluster`)
    await listed(id, false)
    t.match(await ctl.mustFail(['member', 'remove', id]), /member not found/)
    await store.stop(3, 'SIGKILL')
    const [first] = await endpoints()
    const localhost = store.peerUrl(0).replace('127.0.0.1', 'localhost')
    t.match(
      await ctl.must(['member', 'update', first?.id ?? '', `--peer-urls=${localhost}`]),
      /updated in cluster/,
    )
    await listed(`started, s1, ${localhost}`)
    await ctl.must(['member', 'update', first?.id ?? '', `--peer-urls=${store.peerUrl(0)}`])
    // The other members reconnect to its new address.
    await untilHealthy()
  })

  void t.test('leadership can be transferred', async (t) => {
    const { url, id } = await leader()
    const target = (await endpoints()).find((each) => each.id !== id)
    const moved = await ctl.must(['move-leader', target?.id ?? ''], { endpoints: [url] })
    t.equal(moved, `Leadership transferred from ${id} to ${target?.id}`)
    await pollUntil('the move to be seen', async () => (await leader()).id === target?.id)
    const other = (await endpoints()).find((each) => !each.isLeader)
    t.match(
      await ctl.mustFail(['move-leader', id], { endpoints: [other?.url ?? ''] }),
      /no leader endpoint given|etcdserver: not leader/,
    )
  })

  void t.test('there are no alarms to list or disarm', async (t) => {
    t.equal(await ctl.must(['alarm', 'list']), '')
    t.equal(await ctl.must(['alarm', 'disarm']), '')
  })

  void t.test('permissions are enforced when auth is enabled', async (t) => {
    const root = '--user=root:secret'
    await ctl.must(['user', 'add', 'root:secret'])
    // etcdctl creates the root role and grants it to root if it is missing.
    t.equal(await ctl.must(['auth', 'enable']), 'Authentication Enabled')
    t.match(await ctl.mustFail(['get', 'history']), /etcdserver: user name is empty/)
    t.match(
      await ctl.mustFail(['--user=root:wrong', 'get', 'history']),
      /authentication failed, invalid user ID or password/,
    )
    t.equal(await ctl.must([root, 'user', 'add', 'ann:pw']), 'User ann created')
    t.equal(await ctl.must([root, 'role', 'add', 'writer']), 'Role writer created')
    t.equal(
      await ctl.must([root, 'role', 'grant-permission', 'writer', 'readwrite', '--prefix', 'ann/']),
      'Role writer updated',
    )
    await ctl.must([root, 'user', 'grant-role', 'ann', 'writer'])
    t.equal(await ctl.must(['--user=ann:pw', 'put', 'ann/key', 'mine']), 'OK')
    t.equal(await ctl.must(['--user=ann:pw', 'get', '--print-value-only', 'ann/key']), 'mine')
    t.match(
      await ctl.mustFail(['--user=ann:pw', 'put', 'bob/key', 'not mine']),
      /etcdserver: permission denied/,
    )
    t.match(await ctl.mustFail(['--user=ann:pw', 'user', 'list']), /etcdserver: permission denied/)
    t.match(await ctl.must([root, 'role', 'get', 'writer']), /KV Read:\n\t\[ann\/, ann0\) \(prefix ann\/\)/)
    t.equal(await ctl.must([root, 'user', 'list']), 'ann\nroot')
    // Use one member, because another may lag and not know the name yet.
    const one = { endpoints: urls.slice(0, 1) }
    t.equal(await ctl.must([root, 'auth', 'disable'], one), 'Authentication Disabled')
    t.equal(await ctl.must(['get', '--print-value-only', 'ann/key'], one), 'mine')
  })

  void t.test('the cluster survives the loss of a member, which catches up after a restart', async (t) => {
    const { url } = await leader()
    const index = urls.indexOf(url)
    await store.stop(index, 'SIGKILL')
    const rest = urls.filter((each) => each !== url)
    await pollUntil(
      'writes to resume',
      async () => (await ctl.run(['put', 'after', 'the death'], { endpoints: rest })).code === 0,
    )
    t.match((await ctl.run(['endpoint', 'health'])).stderr, new RegExp(`${url} is unhealthy`))
    store.spawn(index, { members: [0, 1, 2], state: 'new' })
    await store.untilListening(index)
    await pollUntil('it to have caught up', async () => {
      const found = await ctl.run(['get', '--print-value-only', '--consistency=s', 'after'], {
        endpoints: [url],
      })
      return found.stdout.trim() === 'the death'
    })
    await pollUntil('all to be healthy', async () => (await ctl.run(['endpoint', 'health'])).code === 0)
  })

  void t.test('etcdctl check perf completes', { timeout: 150_000 }, async (t) => {
    const { stdout } = await ctl.run(['check', 'perf', '--load=s'], { timeoutMs: 120_000 })
    // Its thresholds (150 writes/s, low latency) are too strict for a busy machine.
    const perSecond = Number(/: Throughput (?:is|too low:) (\d+) writes\/s/.exec(stdout)?.[1])
    t.ok(perSecond > 50, `${perSecond} writes/s`)
  })
}
