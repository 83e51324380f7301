import { spawnSync } from 'node:child_process'
import t from 'tap'
import '../testing/show-warnings.ts'

const script = `
  import { createNodeFiles } from './dist/lib/platform/node/files.js'
  const [files, dir] = [createNodeFiles(), process.argv[1]]
  const watch = files.watch(dir, () => { console.log(files.readText(dir + '/log')); watch.close() })
  files.write(dir + '/log', 'b', { append: true })`

for (const limit of ['watches', 'instances'])
  void t.test(`a change is seen although the user has no inotify ${limit} left`, async (t) => {
    // Each user namespace has limits of its own.
    const limited = [
      '--map-root-user',
      'sh',
      '-ec',
      `echo 0 >/proc/sys/user/max_inotify_${limit}; exec "$@"`,
      'sh',
    ]
    const node = [process.execPath, '--input-type=module', '-e', script, t.testdir({ log: 'a' })]
    const { stdout, stderr } = spawnSync('unshare', [...limited, ...node], {
      encoding: 'utf8',
      timeout: 60_000,
    })
    t.equal(stdout, 'ab\n')
    t.match(stderr, `fs.inotify.max_user_${limit}`)
  })
