import { spawnSync } from 'node:child_process'
import t from 'tap'

function npxTap(...args: readonly string[]) {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^_?TAP/.test(name)))
  return spawnSync('npx', ['tap', '--reporter=tap', ...args], { encoding: 'utf8', env })
}

t.test('npx tap runs a test file, also for a second time', async (t) => {
  for (const round of ['first', 'second'])
    t.match(
      npxTap('raft/figure-2.test.ts'),
      { status: 0, stdout: /^# \{ total: (\d\d+), pass: \1 \}$/m },
      round,
    )
})

t.test('it runs no file that is not a test', async (t) => {
  t.match(npxTap('raft/example.ts').stdout, /SKIP no tests found/)
})
