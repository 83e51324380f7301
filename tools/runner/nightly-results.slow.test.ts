import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { NightlyResults } from './nightly-results.ts'
import { noTests } from './verdict.ts'

t.test('only a complete pass on the same code is not run again', (t) => {
  const root = t.testdir({ '.gitignore': '.tap\n', 'code.ts': '1', 'README.md': '1' })
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.com', ...args], { cwd: root })
  const commit = (file: string, text: string) => {
    writeFileSync(`${root}/${file}`, text)
    git('add', '.')
    git('commit', '--quiet', '--no-gpg-sign', '--message', file)
  }
  const done = (times = 10) => {
    const results = new NightlyResults(root, times)
    return ['good', 'bad', 'partial', 'unknown'].filter((name) => results.hasPassed(name))
  }
  git('init', '--quiet')
  commit('code.ts', '1')
  const results = new NightlyResults(root, 10)
  results.record('good', { ...noTests, passed: 1 }, 1)
  results.record('bad', { ...noTests, passed: 1, failed: 1 }, 1)
  results.record('partial', { ...noTests, passed: 1, skipped: ['needs root'] }, 1)
  t.same(done(), ['good'])
  t.same(done(20), [], 'more seeds are wanted')
  commit('README.md', '2')
  t.same(done(), ['good'], 'the documentation has changed')
  writeFileSync(`${root}/code.ts`, '2')
  t.same(done(), [], 'the code has changed')
  new NightlyResults(root, 10).record('good', { ...noTests, passed: 1 }, 1)
  writeFileSync(`${root}/code.ts`, '1')
  t.same(done(), [], 'it passed on code that was never committed')
  t.end()
})
