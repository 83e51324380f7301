/**
 * Tests the store with an independent client, Python's etcd3 (Debian package python3-etcd3). Each step is a
 * Python assertion, and the first failure ends the program.
 */
import { execFile, execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { untilCapable } from '../processes/store-tools.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(120_000)

const python = '/usr/bin/python3'
const port = 28_241

const program = `
import queue, sys, tempfile, etcd3
c = etcd3.client(host='127.0.0.1', port=int(sys.argv[1]), timeout=20)
x = c.transactions

revision = c.put('/a', 'one').header.revision
assert c.put('/a', 'two', prev_kv=True).prev_kv.value == b'one'
value, meta = c.get('/a')
assert (value, meta.version, meta.create_revision) == (b'two', 2, revision)
assert c.get('/none') == (None, None)

for i in range(5): c.put('/p/%d' % i, str(9 - i))
assert [v for v, _ in c.get_prefix('/p/', sort_order='ascend', sort_target='value')] == [b'5', b'6', b'7', b'8', b'9']
assert c.delete('/p/0') and not c.delete('/p/0') and c.delete_prefix('/p/').deleted == 4

ok, found = c.transaction(compare=[x.value('/a') == 'two', x.version('/a') > 1], success=[x.get('/a')], failure=[])
assert ok and found[0][0][0] == b'two'
assert c.replace('/a', 'two', 'three') and not c.replace('/a', 'two', 'three')

heard = queue.Queue()
watch = c.add_watch_prefix_callback('/w/', heard.put, prev_kv=True)
c.put('/w/1', 'a'); c.delete('/w/1')
events = []
while len(events) < 2: events += heard.get(timeout=20).events
assert [type(e).__name__ for e in events] == ['PutEvent', 'DeleteEvent'] and events[1].prev_value == b'a'
c.cancel_watch(watch)

lease = c.lease(2)
c.put('/l', 'x', lease=lease)
assert lease.keys == [b'/l'] and lease.refresh()[0].TTL == 2
gone, cancel = c.watch('/l')
assert type(next(gone)).__name__ == 'DeleteEvent'
cancel()
assert list(c.refresh_lease(0))[0].TTL == 0

with c.lock('door', ttl=20) as lock: assert lock.is_acquired()
assert not lock.is_acquired()

now = c.put('/a', 'four').header.revision
c.compact(now)
old, cancel = c.watch('/a', start_revision=revision)
try:
  next(old)
  raise AssertionError('the watch is not told of the compaction')
except etcd3.exceptions.RevisionCompactedError as error: assert error.compacted_revision == now

assert [m.name for m in c.members] == ['s1'] and c.status().leader.name == 's1'
with tempfile.TemporaryFile() as file:
  c.snapshot(file)
  assert file.tell() > 16384
print('done')
`

function hasClient(): boolean {
  try {
    execFileSync(python, ['-c', 'import etcd3'], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

if (hasClient()) {
  void t.test("Python's etcd3 client works", async (t) => {
    const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
    const store = new RealStoreCluster({ dir: `${tmpdir()}/skedia-e2e-python`, basePort: port })
    store.clear()
    t.teardown(() => store.close())
    await store.serve(0)
    await untilCapable(platform, store.clientAddress(0))
    const output = await new Promise<string>((resolve) => {
      execFile(python, ['-c', program, `${port}`], { timeout: 90_000 }, (_error, stdout, stderr) => {
        resolve(`${stdout}${stderr}`)
      })
    })
    t.equal(output, 'done\n')
  })
} else {
  skip(t, 'Python has no etcd3 on this machine (Debian package python3-etcd3)')
}
