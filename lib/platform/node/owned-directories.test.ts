import { execFileSync } from 'node:child_process'
import { rmSync, symlinkSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { createOwnedDirectory, findAbandoned, isAbandoned } from './owned-directories.ts'

t.test('a directory is abandoned only if its owner is known to have ended', async (t) => {
  const own = createOwnedDirectory('probe')
  t.teardown(() => rmSync(own, { recursive: true }))
  t.notOk(isAbandoned(own) || findAbandoned('probe').includes(own))

  const module = new URL('./owned-directories.js', import.meta.url)
  const program = `process.stdout.write((await import('${module}')).createOwnedDirectory('probe'))`
  const env = { TMPDIR: t.testdir() }
  const left = execFileSync(process.execPath, ['--input-type=module', '-e', program], {
    env,
    encoding: 'utf8',
  })
  writeFileSync(`${left}.tar`, '')
  t.ok(isAbandoned(left) && isAbandoned(`${left}.tar`))
  t.ok(isAbandoned(own.replace(/\d+(-\w{6})$/, '1$1')), 'another process has its pid now')
  t.notOk(isAbandoned(left.replace(/skedia-probe-\w+/, 'skedia-probe-other')), 'it is of another container')
  symlinkSync(own, `${left}.link`)
  t.notOk(isAbandoned(`${left}.link`))
})
