/** Unpacks layers that real image builders produce, and malformed ones. Needs root. */
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { type Pack, pack } from 'tar-stream'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { packed, unpackLayer } from './layers.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const { files, processes } = platform

type Entry = Parameters<Pack['entry']>[0]

async function layerOf(root: string, entries: readonly Entry[]) {
  const archive = pack()
  for (const entry of entries) archive.entry(entry, entry.type === undefined ? 'content' : '')
  archive.finalize()
  files.write(`${root}/blob`, await packed(archive))
  files.makeDirectory(`${root}/layer`)
  return { archive: `${root}/blob`, directory: `${root}/layer` }
}

async function isOpaque(path: string): Promise<boolean> {
  const args = ['--create', '--xattrs', '--xattrs-include=*', '--no-recursion', '--file=-', '-C', path, '.']
  const { stdout } = await processes.run({ command: 'tar', args, timeoutMs: 30_000 })
  return stdout.includes('trusted.overlay.opaque=y')
}

t.test("a whiteout hides what lower layers have, and keeps the layer's own entry", async (t) => {
  const names = ['.wh.app', 'app/new', '.wh.file', 'file', 'etc/.wh.gone', 'var/.wh..wh..opq']
  const layer = await layerOf(
    t.testdir(),
    names.map((name) => ({ name })),
  )
  await unpackLayer(platform, layer)
  const { directory } = layer
  t.same(files.list(directory), ['app', 'etc', 'file', 'var'])
  t.equal(files.readText(`${directory}/app/new`), 'content')
  t.equal(files.readText(`${directory}/file`), 'content')
  t.equal(files.stat(`${directory}/etc/gone`)?.special, 'character device')
  t.same(await Promise.all(['app', 'var', 'etc'].map((name) => isOpaque(`${directory}/${name}`))), [
    true,
    true,
    false,
  ])
})

t.test('no mode depends on the umask', async (t) => {
  const umask = process.umask(0o077)
  t.teardown(() => {
    process.umask(umask)
  })
  const layer = await layerOf(t.testdir(), [{ name: 'usr/bin/app', mode: 0o755 }])
  await unpackLayer(platform, layer)
  for (const path of ['', 'usr', 'usr/bin', 'usr/bin/app'])
    t.equal(files.stat(`${layer.directory}/${path}`)?.mode, 0o755, `/${path}`)
})

/** Runs programs in a user namespace, and shows the caller that namespace's id map. */
const inUserNamespace = {
  files: {
    ...files,
    readText: (path: string) => (path === '/proc/self/uid_map' ? '0 1000 1\n' : files.readText(path)),
  },
  processes: {
    ...processes,
    run: (options) =>
      processes.run({
        ...options,
        command: 'unshare',
        args: ['--map-root-user', options.command, ...options.args],
      }),
  } satisfies Processes,
}
const device: Entry = { name: 'dev/console', type: 'character-device', devmajor: 5, devminor: 1 }

t.test('a user namespace skips device nodes', async (t) => {
  const layer = await layerOf(t.testdir(), [device, { name: 'etc/hello' }])
  await unpackLayer(inUserNamespace, layer)
  t.same(files.list(`${layer.directory}/dev`), [])
  t.equal(files.readText(`${layer.directory}/etc/hello`), 'content')
})

t.test('another failure beside a device node still fails the layer', async (t) => {
  const layer = await layerOf(t.testdir(), [device, { name: 'link', type: 'link', linkname: 'missing' }])
  await t.rejects(unpackLayer(inUserNamespace, layer), /link: cannot link to missing/)
})

t.test('a warning beside a device node does not fail the layer', async (t) => {
  const layer = await layerOf(t.testdir(), [device, { name: 'file', pax: { 'LIBARCHIVE.unknown': '1' } }])
  await t.resolves(unpackLayer(inUserNamespace, layer))
})

t.test('a whiteout may be a hard link to a file that the layer lacks', async (t) => {
  const layer = await layerOf(t.testdir(), [{ name: 'etc/.wh.gone', type: 'link', linkname: '.wh..wh.aufs' }])
  await unpackLayer(platform, layer)
  t.equal(files.stat(`${layer.directory}/etc/gone`)?.special, 'character device')
})

t.test("an entry below the layer's own symbolic link goes to its target, inside the layer", async (t) => {
  const root = t.testdir({ outside: {} })
  const links = { 'var/run': '../run', './a[1],&': '/opt/&,', up: '../outside' }
  const entries = Object.entries(links).flatMap(([name, linkname]): Entry[] => [
    { name, type: 'symlink', linkname },
    { name: `${name}/x` },
  ])
  const layer = await layerOf(root, entries)
  t.same((await unpackLayer(platform, layer)).implied, ['opt', 'opt/&,', 'outside', 'run', 'var'])
  for (const target of ['run', 'opt/&,', 'outside'])
    t.equal(files.readText(`${layer.directory}/${target}/x`), 'content')
  t.equal(files.readLink(`${layer.directory}/var/run`), '../run')
  t.same(files.list(`${root}/outside`), [])
})

t.test('names are cleaned, and the last entry of a name wins', async (t) => {
  const root = t.testdir({ outside: {} })
  const layer = await layerOf(root, [
    { name: '../../up/../file' },
    { name: 'link', type: 'symlink', linkname: `${root}/outside` },
    { name: 'link', type: 'directory' },
    { name: 'link/inside' },
    { name: 'filled/file' },
    { name: 'filled' },
    { name: 'owned', type: 'directory', mode: 0o700, pax: { uid: '1000660000' } },
    { name: 'owned/.wh..wh..opq' },
  ])
  await unpackLayer(platform, layer)
  t.same(files.list(layer.directory), ['file', 'filled', 'link', 'owned'])
  t.same(files.list(`${layer.directory}/link`), ['inside'])
  t.equal(files.readText(`${layer.directory}/filled`), 'content')
  t.match(files.stat(`${layer.directory}/owned`), { uid: 1_000_660_000, mode: 0o700 })
  t.same(files.list(`${root}/outside`), [])
})

t.test('every format and compression of GNU tar is read, with long names and sparse files', async (t) => {
  const name = `${'d'.repeat(90)}/${'f'.repeat(90)}`
  const root = t.testdir()
  const shell = (script: string) =>
    processes.run({ command: 'sh', args: ['-ec', script], cwd: root, timeoutMs: 30_000 })
  await shell(`mkdir -p in/${'d'.repeat(90)}; truncate -s 1M in/${name}
    for at in 1 3 5 7 9 11 13; do echo $at | dd of=in/${name} bs=64K seek=$at conv=notrunc; done`)
  const versions = ['0.0', '0.1', '1.0'].map((version) => `-H posix --sparse-version=${version}`)
  for (const [index, flags] of ['-H ustar --gzip', '-H gnu --sparse', ...versions].entries()) {
    await shell(`mkdir ${index}; tar ${flags} -C in -cf blob .`)
    await unpackLayer(platform, { archive: `${root}/blob`, directory: `${root}/${index}` })
    await t.resolves(shell(`diff -r in ${index}`), flags)
  }
})

t.test('a malformed layer is refused with the reason, and changes nothing outside', async (t) => {
  const root = t.testdir({ outside: { file: 'intact' } })
  const bytesOf = async (...entries: readonly Entry[]) =>
    files.readBytes((await layerOf(root, entries)).archive)
  const valid = await bytesOf({ name: 'file' })
  const out: Entry = { name: 'out', type: 'symlink', linkname: `${root}/outside` }
  const cases: readonly (readonly [Uint8Array, RegExp])[] = [
    [new Uint8Array(600).fill(65), /not a tar archive/],
    [valid.subarray(0, 300), /ends in the middle of a header/],
    [valid.subarray(0, 515), /file: the archive ends in the middle/],
    [gzipSync(valid).subarray(0, -4), /gzip.*unexpected end of file/s],
    [await bytesOf({ name: 'a', pax: { size: '-5' } }), /a: invalid size/],
    [await bytesOf({ name: 'a', pax: { uid: 'root' } }), /a: invalid uid/],
    [await bytesOf({ name: 'a', pax: { path: 'a\0b' } }), /NUL/],
    [await bytesOf({ name: 'a' }, { name: 'a/b' }), /a\/b: a is not a directory/],
    [await bytesOf({ name: 'a/.wh...' }), /invalid whiteout/],
    [await bytesOf({ name: 'a', type: 'symlink', linkname: 'a' }, { name: 'a/b' }), /too many levels/],
    [await bytesOf({ name: 'a', type: 'link', linkname: '../outside/file' }), /cannot link to/],
    [await bytesOf(out, { name: 'a', type: 'link', linkname: 'out/file' }), /cannot link to/],
  ]
  for (const [index, [bytes, message]] of cases.entries()) {
    const layer = { archive: `${root}/blob`, directory: `${root}/${index}` }
    files.write(layer.archive, bytes)
    files.makeDirectory(layer.directory)
    await t.rejects(unpackLayer(platform, layer), message)
  }
  t.same(files.list(`${root}/outside`), ['file'])
  t.equal(files.readText(`${root}/outside/file`), 'intact')
})
