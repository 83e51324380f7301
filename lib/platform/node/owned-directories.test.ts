import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import t from 'tap'
import {
  abandonmentOf,
  createOwnedDirectory,
  findAbandoned,
  keepOwnedDirectory,
} from './owned-directories.ts'

function abandon(TMPDIR: string): string {
  const module = new URL('./owned-directories.js', import.meta.url)
  const program = `process.stdout.write((await import('${module}')).createOwnedDirectory('probe'))`
  const left = execFileSync(process.execPath, ['--input-type=module', '-e', program], {
    env: { TMPDIR },
    encoding: 'utf8',
  })
  writeFileSync(`${left}/file`, '')
  return left
}

t.test('a directory is abandoned only if its owner is known to have ended', async (t) => {
  const own = createOwnedDirectory('probe')
  t.teardown(() => rmSync(own, { recursive: true }))
  t.equal(abandonmentOf(own), 'kept')
  t.notOk(findAbandoned('probe').includes(own))

  const left = abandon(t.testdir())
  t.equal(abandonmentOf(left), 'abandoned')
  t.equal(abandonmentOf(own.replace(/\d+(-\w{10})$/, '1$1')), 'abandoned', 'another process has its pid now')
  t.equal(abandonmentOf(left.replace(/skedia-probe-\w+/, 'skedia-probe-other')), 'kept', 'another container')
  keepOwnedDirectory(left)
  t.equal(abandonmentOf(left), 'kept')
})

t.test('nothing that a user makes of an abandoned directory is abandoned', async (t) => {
  const left = abandon(t.testdir({ saved: {} }))
  const saved = `${dirname(left)}/saved/${basename(left)}`
  writeFileSync(`${left}.tar`, '')
  t.equal(abandonmentOf(`${left}.tar`), 'kept', 'an archive')
  renameSync(left, saved)
  t.equal(abandonmentOf(saved), 'kept', 'moved')
  symlinkSync(saved, left)
  t.equal(abandonmentOf(left), 'kept', 'a link in its place')
  rmSync(left)
  cpSync(saved, left, { recursive: true })
  t.equal(abandonmentOf(left), 'kept', 'a copy in its place')
})

t.test('a name without a checksum proves nothing, unless the directory is empty', async (t) => {
  const stem = abandon(t.testdir()).slice(0, -4)
  mkdirSync(stem)
  t.equal(abandonmentOf(stem), 'abandoned')
  writeFileSync(`${stem}/file`, '')
  t.equal(abandonmentOf(stem), 'unproven')
})
