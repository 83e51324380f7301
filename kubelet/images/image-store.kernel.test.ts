/** Tests the image store on a real disk. Needs root, because unpacking preserves ownership. */
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { blobDigestOf } from './blob.ts'
import { layerOf, type RootfsEntry, writeLayout } from './image-build.ts'
import { type ImageStoreConfig, loadImages, openImageStore } from './index.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const { files, processes } = platform

const description = (name: string, ...layers: readonly (readonly RootfsEntry[])[]) => ({
  name,
  architecture: 'amd64',
  layers,
  config: {
    Entrypoint: ['/run'],
    Cmd: ['now'],
    Env: ['A=b'],
    User: '7',
    WorkingDir: '/w',
    StopSignal: 'SIGQUIT',
  },
})
const hello: RootfsEntry = { type: 'file', path: 'etc/hello', content: 'hello', mode: 0o640 }

function setUp(t: { testdir(): string }): { directory: string; config: ImageStoreConfig } {
  const directory = t.testdir()
  return { directory, config: { directory: `${directory}/store`, architecture: 'amd64' } }
}

t.test('a layout is loaded, found by its name, and its layer unpacked', async (t) => {
  const { directory, config } = setUp(t)
  await writeLayout(platform, `${directory}/layout`, [
    description('skedia.local/a:1', [hello, { type: 'symlink', path: 'link', target: 'etc/hello' }]),
  ])
  await loadImages(platform, config, { path: `${directory}/layout` })
  const image = await openImageStore(platform, config).find('skedia.local/a:1')
  t.match(image?.config, {
    entrypoint: ['/run'],
    command: ['now'],
    environment: ['A=b'],
    user: '7',
    workingDirectory: '/w',
    stopSignal: 'SIGQUIT',
  })
  const [layer = ''] = image?.layers ?? []
  t.equal(files.readText(`${layer}/etc/hello`), 'hello')
  t.equal(files.readLink(`${layer}/link`), 'etc/hello')
  t.equal(files.stat(`${layer}/etc/hello`)?.mode, 0o640)
})

t.test('implied directories keep the owner and mode from lower layers', async (t) => {
  const { directory, config } = setUp(t)
  const base: readonly RootfsEntry[] = [
    { type: 'directory', path: 'tmp', mode: 0o1777 },
    { type: 'directory', path: 'home', mode: 0o711 },
    { type: 'directory', path: 'home/app', mode: 0o750, owner: 1000 },
  ]
  const file = (path: string): RootfsEntry => ({ type: 'file', path, content: '', mode: 0o644 })
  const upper = [file('tmp/added'), file('home/app/app.jar'), file('new/one')]
  await writeLayout(platform, `${directory}/layout`, [description('skedia.local/a:1', base, upper)])
  const [image] = await loadImages(platform, config, { path: `${directory}/layout` })
  const top = image?.layers.at(-1)
  t.equal(image?.layers.length, 3)
  t.match(files.stat(`${top}/tmp`), { mode: 0o1777, uid: 0 })
  t.match(files.stat(`${top}/home`), { mode: 0o711, uid: 0 })
  t.match(files.stat(`${top}/home/app`), { mode: 0o750, uid: 1000, gid: 1000 })
  t.notOk(files.exists(`${top}/new`))
  await openImageStore(platform, config).remove(image?.id ?? '')
  t.same(files.list(`${config.directory}/layers`), [])
  t.same(files.list(`${config.directory}/implied`), [])
})

t.test('the same content gives the same image on every machine, and shares its layer', async (t) => {
  const { directory, config } = setUp(t)
  for (const name of ['one', 'two']) {
    await writeLayout(platform, `${directory}/${name}`, [description(`skedia.local/${name}:1`, [hello])])
    await loadImages(platform, config, { path: `${directory}/${name}` })
  }
  const store = openImageStore(platform, config)
  const one = await store.find('skedia.local/one:1')
  const two = await store.find('skedia.local/two:1')
  t.equal(one?.id, two?.id)
  t.same(files.list(`${config.directory}/layers`).length, 1)
})

t.test('a layout that holds only a tag needs a name', async (t) => {
  const { directory: path, config } = setUp(t)
  for (const tag of ['v1', 'latest', '1.27-alpine']) {
    await writeLayout(platform, path, [description(tag, [hello])])
    await t.rejects(loadImages(platform, config, { path }), { message: `--tag NAME:${tag}` })
  }
  t.match(await loadImages(platform, config, { path, name: 'app:1' }), [
    { names: ['docker.io/library/app:1'] },
  ])
})

t.test('a tar of a layout loads, under another name if wanted', async (t) => {
  const { directory, config } = setUp(t)
  await writeLayout(platform, `${directory}/layout`, [description('skedia.local/a:1', [hello])])
  await processes.run({
    command: 'tar',
    args: ['-czf', `${directory}/a.tgz`, '-C', `${directory}/layout`, '.'],
    timeoutMs: 10_000,
  })
  await loadImages(platform, config, { path: `${directory}/a.tgz`, name: 'b:2' })
  t.same((await openImageStore(platform, config).find('b:2'))?.names, ['docker.io/library/b:2'])
})

t.test('images of one tar may share a layer', async (t) => {
  const { directory, config } = setUp(t)
  await writeLayout(platform, `${directory}/layout`, [
    description('a:1', [hello]),
    description('b:1', [hello]),
  ])
  const path = `${directory}/both.tar`
  await processes.run({
    command: 'tar',
    args: ['-cf', path, '-C', `${directory}/layout`, '.'],
    timeoutMs: 10_000,
  })
  t.equal((await loadImages(platform, config, { path })).length, 2)
  t.same(files.list(`${config.directory}/tmp`), [])
})

t.test('removing an image deletes only its unshared layers', async (t) => {
  const { directory, config } = setUp(t)
  const other: RootfsEntry = { type: 'file', path: 'other', content: 'x', mode: 0o644 }
  await writeLayout(platform, `${directory}/layout`, [
    description('skedia.local/a:1', [hello]),
    description('skedia.local/b:1', [other]),
  ])
  await loadImages(platform, config, { path: `${directory}/layout` })
  const store = openImageStore(platform, config)
  await store.remove((await store.find('skedia.local/a:1'))?.id ?? '')
  t.equal(await store.find('skedia.local/a:1'), undefined)
  t.ok(await store.find('skedia.local/b:1'))
  t.equal(files.list(`${config.directory}/layers`).length, 1)
})

t.test('temporary files are collected although their pid belongs to another process now', async (t) => {
  const { config } = setUp(t)
  const tmp = `${config.directory}/tmp`
  const hex = 'a'.repeat(64)
  const nameOf = (pid: number, ticksLater: number, rest: string) =>
    `${pid}-${(processes.find(pid)?.startTicks ?? 0) + ticksLater}-${rest}`
  const inUse = [nameOf(process.ppid, 0, '1'), `${process.ppid}-2`]
  const abandoned = ['1', hex, `${hex}.claim`].map((rest) => nameOf(process.ppid, 1, rest))
  files.makeDirectory(tmp)
  for (const name of [...inUse, ...abandoned]) files.write(`${tmp}/${name}`, '')
  await openImageStore(platform, config).removeLeftovers()
  t.same(files.list(tmp).toSorted(), [...inUse, nameOf(process.pid, 0, hex)].sort())
})

t.test('what a failed deletion has left is deleted later, by the same process too', async (t) => {
  const { directory, config } = setUp(t)
  await writeLayout(platform, `${directory}/layout`, [description('skedia.local/a:1', [hello])])
  const [image] = await loadImages(platform, config, { path: `${directory}/layout` })
  let isReadOnly = true
  const run: typeof processes.run = (command) =>
    isReadOnly ? Promise.reject(new Error('EROFS')) : processes.run(command)
  const store = openImageStore({ ...platform, processes: { ...processes, run } }, config)
  await t.rejects(store.remove(image?.id ?? ''), /EROFS/)
  await store.removeLeftovers()
  t.equal(files.list(`${config.directory}/tmp`).length, 1)
  const empty = Buffer.from(JSON.stringify({ rootfs: { type: 'layers', diff_ids: [] } }))
  await t.resolves(store.add({ config: empty, layers: [], names: [] }), 'it does not hold up other images')
  isReadOnly = false
  await store.removeLeftovers()
  t.same(files.list(`${config.directory}/tmp`), [])
})

t.test(
  'a leftover that cannot be deleted holds up neither the others nor the removal of an image',
  async (t) => {
    const { directory, config } = setUp(t)
    await writeLayout(platform, `${directory}/layout`, [description('skedia.local/a:1', [hello])])
    const [image] = await loadImages(platform, config, { path: `${directory}/layout` })
    const tmp = `${config.directory}/tmp`
    const dead = `${process.ppid}-${(processes.find(process.ppid)?.startTicks ?? 0) + 1}`
    for (const number of [1, 2, 3]) files.makeDirectory(`${tmp}/${dead}-${number}/content`)
    const run: typeof processes.run = (command) =>
      command.args?.includes(`${tmp}/${dead}-1`) ? Promise.reject(new Error('EPERM')) : processes.run(command)
    const store = openImageStore({ ...platform, processes: { ...processes, run } }, config)
    t.equal(await store.remove(image?.id ?? ''), true)
    await store.removeLeftovers()
    t.same(files.list(tmp), [`${dead}-1`])
    t.same(files.list(`${config.directory}/layers`), [])
  },
)

t.test('a damaged layer is rejected and leaves no files', async (t) => {
  const { directory, config } = setUp(t)
  await writeLayout(platform, `${directory}/layout`, [description('skedia.local/a:1', [hello])])
  const blobs = `${directory}/layout/blobs/sha256`
  const layer =
    files.list(blobs).find((name) => (files.stat(`${blobs}/${name}`)?.sizeBytes ?? 0) >= 1024) ?? ''
  files.write(`${blobs}/${layer}`, new Uint8Array(2048))
  await t.rejects(loadImages(platform, config, { path: `${directory}/layout` }), {
    message: /has the digest sha256:.* damaged/,
  })
  t.same(files.list(`${config.directory}/layers`), [])
  t.same(files.list(`${config.directory}/tmp`), [])
  t.same(await openImageStore(platform, config).list(), [])
})

t.test('a file that is not an image is rejected with the reason', async (t) => {
  const { directory, config } = setUp(t)
  files.write(`${directory}/text`, 'hello')
  await t.rejects(loadImages(platform, config, { path: `${directory}/text` }), /it is not a tar archive/)
  await t.rejects(loadImages(platform, config, { path: `${directory}/none` }), /there is no such file/)
  files.makeDirectory(`${directory}/empty`)
  await t.rejects(
    loadImages(platform, config, { path: `${directory}/empty` }),
    /neither index.json \(OCI layout\) nor manifest.json/,
  )
})

t.test('an archive with an escaping path is rejected', async (t) => {
  const { directory, config } = setUp(t)
  files.makeDirectory(`${directory}/evil`)
  files.write(
    `${directory}/evil/manifest.json`,
    JSON.stringify([{ Config: '../../etc/passwd', RepoTags: ['a:1'], Layers: [] }]),
  )
  await t.rejects(loadImages(platform, config, { path: `${directory}/evil` }), /outside of it/)
})

t.test('an attestation that Docker saved beside an image is not taken for one', async (t) => {
  const { directory, config } = setUp(t)
  await writeLayout(platform, `${directory}/layout`, [description('skedia.local/a:1', [hello])])
  const path = `${directory}/layout/index.json`
  const index = JSON.parse(files.readText(path))
  const [image] = index.manifests
  index.manifests.push({ ...image, annotations: { 'io.containerd.manifest.subject': image.digest } })
  files.write(path, JSON.stringify(index))
  t.equal((await loadImages(platform, config, { path: `${directory}/layout` })).length, 1)
})

t.test('a loaded image is found by the digest of its manifest, and still counts as loaded', async (t) => {
  const { directory: path, config } = setUp(t)
  await writeLayout(platform, path, [description('a:1', [hello])])
  const [image] = await loadImages(platform, config, { path })
  await loadImages(platform, config, { path, name: 'b:1' })
  const { digest } = JSON.parse(files.readText(`${path}/index.json`)).manifests[0]
  const store = openImageStore(platform, config)
  for (const name of [`a@${digest}`, `a:1@${digest}`, `b@${digest}`])
    t.match(await store.find(name), { id: image?.id, digests: { length: 0 } }, name)
  t.equal(await store.find(`other@${digest}`), undefined)
  store.untag(`b@${digest}`)
  t.equal(await store.find(`b@${digest}`), undefined)
  await store.remove(image?.id ?? '')
  t.equal(await store.find(`a@${digest}`), undefined)
})

t.test('a malformed manifest.json is rejected with the reason', async (t) => {
  const { directory: path, config } = setUp(t)
  const entry = { Config: 'config.json', RepoTags: ['a:1'], Layers: [] }
  for (const [content, message] of [
    ['[', /manifest.json is not JSON/],
    ['{}', /manifest.json lists no image/],
    ['[null]', /manifest.json\[0\] is not an object/],
    [JSON.stringify([{ ...entry, Layers: [1] }]), /Layers is not a list of strings/],
    [JSON.stringify([entry]), /config.json is missing/],
  ] as const) {
    files.write(`${path}/manifest.json`, content)
    await t.rejects(loadImages(platform, config, { path }), message)
  }
})

t.test('a directory that an opaque parent hides does not come back in the top layer', async (t) => {
  const { directory: path, config } = setUp(t)
  const file = (path: string): RootfsEntry => ({ type: 'file', path, content: '', mode: 0o644 })
  const base: readonly RootfsEntry[] = [{ type: 'directory', path: 'a/b', mode: 0o700 }]
  await writeLayout(platform, path, [description('a:1', base, [file('a/b/c')], [file('a/.wh..wh..opq')])])
  const [image] = await loadImages(platform, config, { path })
  t.equal(image?.layers.length, 3)
})

t.test('no unpacked layer is deleted on the event loop', async (t) => {
  const { directory: path, config } = setUp(t)
  await writeLayout(platform, path, [description('a:1', [hello])])
  const [image] = await loadImages(platform, config, { path })
  const removeTree = (path: string): void => {
    t.not(files.stat(path)?.type, 'directory', path)
    files.removeTree(path)
  }
  // The owner's pid is above the kernel's maximum, so that process cannot exist.
  files.makeDirectory(`${config.directory}/tmp/9999999-1/half/unpacked`)
  const store = openImageStore({ ...platform, files: { ...files, removeTree } }, config)
  await store.remove(image?.id ?? '')
  await store.removeOrphanLayers()
  for (const name of ['layers', 'synced', 'tmp']) t.same(files.list(`${config.directory}/${name}`), [])
})

t.test(
  "a layer must have the content that the image's config lists, even if it is stored already",
  async (t) => {
    const { directory, config } = setUp(t)
    const store = openImageStore(platform, config)
    const tar = Buffer.concat([await layerOf([hello]), Buffer.alloc(1 << 20)])
    for (const [index, bytes] of [tar, gzipSync(tar)].entries()) {
      const layer = { digest: blobDigestOf(platform.crypto, bytes), path: `${directory}/blob`, sizeBytes: 1 }
      const add = (name: string, content: Uint8Array) => {
        const rootfs = { diff_ids: [blobDigestOf(platform.crypto, content)] }
        files.write(layer.path, bytes)
        return store.add({
          config: Buffer.from(JSON.stringify({ name, rootfs })),
          layers: [layer],
          names: [name],
        })
      }
      await t.rejects(
        add('first', tar.subarray(1)),
        /first is corrupt: the content of layer 1 has the digest/,
      )
      await t.resolves(add(`right${index}`, tar))
      await t.rejects(add('second', tar.subarray(1)), /second is corrupt/)
    }
    t.equal((await store.list()).length, 2)
  },
)
