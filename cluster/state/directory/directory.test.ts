import t from 'tap'
import { prepareDirectory } from './directory.ts'
import { FakeFiles } from '../../host/testing/fakes.ts'

void t.test('a new directory gets the standard layout', async (t) => {
  const files = new FakeFiles()
  prepareDirectory(files, '/c')
  for (const name of ['logs', 'data', 'nodes', 'images', 'run']) t.ok(files.exists(`/c/${name}`), name)
})

void t.test('a directory with foreign files is refused and not modified', async (t) => {
  const files = new FakeFiles()
  files.write('/c/thesis.tex', 'years of work')
  t.throws(() => prepareDirectory(files, '/c'), { code: 'E_DIR_FOREIGN', found: /thesis\.tex/ })
  t.same([...files.texts.keys()], ['/c/thesis.tex'])
})

void t.test('the remains of an interrupted first start are accepted', async (t) => {
  const files = new FakeFiles()
  prepareDirectory(files, '/c')
  files.write('/c/pki/ca.key', 'k')
  files.write('/c/logs/supervisor.log', '')
  t.doesNotThrow(() => prepareDirectory(files, '/c'))
})

void t.test(
  "a user's directory is refused even if its entries have the names that Skedia uses",
  async (t) => {
    const files = new FakeFiles()
    files.write('/c/manifests/app.yaml', 'years of work')
    t.throws(() => prepareDirectory(files, '/c'), { code: 'E_DIR_FOREIGN', found: /manifests/ })
  },
)

void t.test('an unwritable directory and a full disk have different errors', async (t) => {
  const files = new FakeFiles()
  files.writeError = 'EACCES'
  t.throws(() => prepareDirectory(files, '/c'), { code: 'E_DIR_UNWRITABLE', exitCode: 73 })
  files.writeError = 'ENOSPC'
  t.throws(() => prepareDirectory(files, '/c'), {
    code: 'E_DISK_FULL',
    exitCode: 73,
    fixes: [{}, { command: 'df -h /c' }, { command: 'df -i /c' }],
  })
  files.writeError = 'EROFS'
  t.throws(() => prepareDirectory(files, '/c'), {
    code: 'E_DIR_UNWRITABLE',
    fixes: [{}, { command: 'dmesg' }],
  })
})

void t.test('a truncated or incompatible cluster.json is refused', async (t) => {
  const files = new FakeFiles()
  files.write('/c/cluster.json', '{"version":1,"na')
  t.throws(() => prepareDirectory(files, '/c'), { code: 'E_CLUSTER_FILE' })
  const fields = { name: 'x', id: 'a', token: 't', shape: {}, runtime: {}, processes: [] }
  files.write('/c/cluster.json', JSON.stringify({ version: 99, ...fields }))
  t.throws(() => prepareDirectory(files, '/c'), { code: 'E_CLUSTER_FILE', found: /format version 99/ })
})

void t.test("a user's directory is refused even if it has a run directory", async (t) => {
  const files = new FakeFiles()
  files.write('/c/run/start.sh', 'years of work')
  files.write('/c/data/results.csv', 'years of work')
  t.throws(() => prepareDirectory(files, '/c'), { code: 'E_DIR_FOREIGN', found: /data, run/ })
})

void t.test('the advice for a damaged cluster.json deletes nothing and quotes its paths', async (t) => {
  const files = new FakeFiles()
  files.write('/my clusters/x/cluster.json', '')
  files.write('/my clusters/x/backups/x-abc123-20260101T000000Z.tar', '')
  t.throws(() => prepareDirectory(files, '/my clusters/x'), {
    code: 'E_CLUSTER_FILE',
    fixes: [
      { command: /^skedia up --restore '\/my clusters\/x\/backups\/x-abc123-20260101T000000Z\.tar'$/ },
      { command: /^mv '\/my clusters\/x' '\/my clusters\/x\.damaged'$/ },
    ],
  })
})
