import t from 'tap'
import { runCommand } from './command.ts'
import { runPool } from './pool.ts'
import { notesOf, readTap, withoutPasses } from './tap-output.ts'

t.test('a command has ended although a descendant still holds its output', async (t) => {
  const args = ['-c', 'sleep 3600 & echo done']
  const outcome = await runCommand({
    program: 'sh',
    args,
    timeoutSeconds: 3600,
    logPath: `${t.testdir()}/log`,
  })
  t.match(outcome, { failure: undefined, output: 'done\n' })
})

t.test('a command that ignores polite signals is killed at its deadline', async (t) => {
  const args = ['-c', 'trap "" TERM ALRM; sleep 3600']
  const outcome = await runCommand({
    program: 'sh',
    args,
    timeoutSeconds: 0.2,
    logPath: `${t.testdir()}/log`,
  })
  t.equal(outcome.failure, 'killed after 0.2 s')
})

t.test('only a file that counted passes and nothing else has passed', async (t) => {
  t.same(readTap('ok 1\n# { total: 2, pass: 2 }\n'), { passed: 2, failed: 0, failure: undefined })
  for (const other of ['fail', 'skip', 'todo']) t.ok(readTap(`# { total: 2, pass: 1, ${other}: 1 }`).failure)
  t.ok(readTap('# { total: 0, pass: 0 }').failure)
  t.ok(readTap('ok 1\n').failure)
})

t.test('what a machine cannot test is shown, and not counted', async (t) => {
  const output = 'ok 1\n    ok 1 - left out: no etcd\n# { total: 2, pass: 2 }\n'
  t.same([readTap(output).passed, notesOf(output)], [1, ['left out: no etcd']])
})

t.test('of a failed file the failures are shown', async (t) => {
  const output = '# Subtest: a\n    ok 1\n    1..1\nok 1 - a\n\n# Subtest: b\n    not ok 1\nnot ok 2 - b'
  t.equal(withoutPasses(output), '# Subtest: b\n    not ok 1\nnot ok 2 - b')
})

t.test('jobs share the cores, never a lane, and a large one runs alone', async (t) => {
  const jobs = [
    { name: 'a', cores: 1, lane: 'x' },
    { name: 'b', cores: 1, lane: 'x' },
    { name: 'c', cores: 1 },
    { name: 'd', cores: 9 },
    { name: 'e', cores: 1 },
  ]
  const running = new Set<string>()
  const seen: string[] = []
  await runPool(jobs, 2, async ({ name }) => {
    seen.push([...running.add(name)].join(''))
    await new Promise((resolve) => setImmediate(resolve))
    running.delete(name)
  })
  t.same(seen, ['a', 'ac', 'cb', 'd', 'e'])
})
