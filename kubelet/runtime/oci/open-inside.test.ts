import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import t, { type Test } from 'tap'
import { openInside } from './open-inside.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')

/** Creates a volume, and a sibling directory that must stay unreachable. */
function createVolume(t: Test) {
  const root = t.testdir({ volume: { sub: { file: 'inside' } }, outside: { file: 'outside' } })
  const volume = `${root}/volume`
  const open = (path: string, onEscape: 'refuse' | 'rebase' = 'refuse') => {
    const opened = openInside(volume, path, { createsMissing: onEscape === 'refuse', onEscape })
    const content = opened.type === 'file' ? readFileSync(opened.path, 'utf8') : undefined
    const found = { type: opened.type, content, inode: statSync(opened.path).ino }
    opened.close()
    return found
  }
  return { root, volume, open }
}

t.test("missing directories get the volume's mode regardless of the umask", async (t) => {
  const { volume, open } = createVolume(t)
  mkdirSync(`${volume}/shared`)
  chmodSync(`${volume}/shared`, 0o2777)
  const opened = openInside(`${volume}/shared`, 'a/b', { createsMissing: true, onEscape: 'refuse' })
  opened.close()
  t.equal(statSync(`${volume}/shared/a/b`).mode & 0o7777, 0o2777)
  t.equal(open('shared/a').inode, statSync(`${volume}/shared/a`).ino)
})

t.test('links inside the volume are followed', async (t) => {
  const { volume, open } = createVolume(t)
  symlinkSync('sub/../sub', `${volume}/link`)
  t.match(open('link/file'), { type: 'file', content: 'inside' })
})

t.test('symlinks cannot escape the volume, and nothing is created outside it', async (t) => {
  const { root, volume, open } = createVolume(t)
  symlinkSync(`${root}/outside`, `${volume}/absolute`)
  symlinkSync('../outside', `${volume}/climbing`)
  t.throws(() => open('absolute/made'), /escapes its volume through .*outside/)
  t.throws(() => open('climbing/made'), /escapes its volume/)
  t.throws(() => open('../outside/made'), /escapes/)
  t.same(readdirSync(`${root}/outside`), ['file'])
})

t.test('a symlink loop is an error', async (t) => {
  const { volume, open } = createVolume(t)
  symlinkSync('circle', `${volume}/circle`)
  t.throws(() => open('circle'), /more than 40 links/)
})

t.test('in a container root, absolute symlinks and ".." resolve within the root', async (t) => {
  const { volume, open } = createVolume(t)
  symlinkSync('/sub/file', `${volume}/absolute`)
  symlinkSync('../../../sub/file', `${volume}/climbing`)
  t.equal(open('absolute', 'rebase').content, 'inside')
  t.equal(open('climbing', 'rebase').content, 'inside')
})

t.test('an opened path is unaffected by a later rename', async (t) => {
  const { volume } = createVolume(t)
  const opened = openInside(volume, 'sub/file', { createsMissing: false, onEscape: 'refuse' })
  writeFileSync(`${volume}/sub/next`, 'another')
  const before = lstatSync(`${volume}/sub/file`).ino
  t.equal(statSync(opened.path).ino, before)
  opened.close()
})
