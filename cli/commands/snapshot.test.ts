import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { main } from '../main.ts'

/** A snapshot written by etcd 3.4; see `store/snapshot-file/etcd-file.test.ts`. */
const packed = 'store/snapshot-file/testdata/etcd-3.4.snap.gz.base64'
const bytes = gunzipSync(Buffer.from(readFileSync(packed, 'utf8'), 'base64'))
const dir = t.testdir()
const file = `${dir}/etcd.snap`
writeFileSync(file, bytes)

async function run(...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const shell = { ...fakeShell({ args: ['snapshot', ...args] }), cwd: dir }
  const code = await main(shell)
  return { code, out: shell.out.join(''), err: shell.err.join('') }
}

void t.test('status matches etcdctl in all three output formats', async (t) => {
  t.match(await run('status', 'etcd.snap'), { code: 0, out: 'a09fdb26, 6, 15, 20 kB\n' })
  t.match(await run('status', file, '-w', 'table'), { out: /HASH +REVISION +TOTAL KEYS +TOTAL SIZE\n/ })
  const { out } = await run('status', file, '-w', 'json')
  t.match(JSON.parse(out), { hash: 0xa09fdb26, revision: 6, totalKey: 15, totalSize: 20_480 })
})

void t.test('a restore creates a data directory and refuses an existing one', async (t) => {
  const restore = () => run('restore', file, '--data-dir', `${dir}/m1`, '--name', 'm1')
  t.match(await restore(), {
    code: 0,
    out: /Restored 3 records at revision 1000000006 in .*\/m1, member [0-9a-f]{16}/,
  })
  t.match(await restore(), { code: 73, err: /is not empty[^]*E_DIR_FOREIGN/ })
})

void t.test(
  'an invalid or damaged snapshot is reported with its offset, and nothing is created',
  async (t) => {
    const cases: readonly (readonly [string, Uint8Array, RegExp])[] = [
      ['empty', new Uint8Array(0), /at offset 0/],
      ['text', Buffer.from('not a snapshot at all'), /at offset/],
      ['cut', bytes.subarray(0, 9000), /at offset/],
      [
        'flipped',
        Buffer.from(bytes.map((byte, at) => (at === 13_000 ? byte ^ 1 : byte))),
        /at offset 20480: the SHA-256/,
      ],
    ]
    for (const [name, content, message] of cases) {
      writeFileSync(`${dir}/${name}`, content)
      t.match(await run('status', name), { code: 1, err: message }, name)
      t.match(await run('restore', name, '--data-dir', `${dir}/none`), { code: 1, err: /E_SNAPSHOT/ }, name)
    }
    t.match(await run('status', 'nowhere'), { code: 1, err: /nowhere: ENOENT/ })
    mkdirSync(`${dir}/none`) // throws if it was created
  },
)

void t.test('a database file without a digest is accepted with --skip-hash-check', async (t) => {
  writeFileSync(`${dir}/db`, bytes.subarray(0, 20_480))
  t.match(await run('restore', 'db', '--data-dir', `${dir}/m2`), { code: 1, err: /--skip-hash-check/ })
  t.match(await run('restore', 'db', '--data-dir', `${dir}/m2`, '--skip-hash-check'), { code: 0 })
})

void t.test('invalid flags are usage errors', async (t) => {
  t.match(await run('restore', file, '--name', 'm1', '--initial-cluster', 'm2=http://127.0.0.1:1'), {
    code: 64,
    err: /does not name this member, m1/,
  })
  t.match(await run('restore', file, '--bump-revision', '0'), { code: 64 })
  t.match(await run('save', 'x', '--endpoints', '127.0.0.1:1,127.0.0.1:2'), {
    code: 64,
    err: /expected a single endpoint/,
  })
})

void t.test('an unreachable member is reported, and no partial file is left', async (t) => {
  t.match(await run('save', 'saved', '--endpoints', '127.0.0.1:1'), {
    code: 1,
    err: /127\.0\.0\.1:1 at .*saved/,
  })
  t.match(await run('status', 'saved.part'), { err: /ENOENT/ })
})
