import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { LinuxVolumeHost } from './linux-volume-host.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')

const { clock, files, processes } = createNodePlatform({ component: 'test', logLevel: 'error' })
const bytes = (text: string) => new TextEncoder().encode(text)
const file = (path: string, text: string, mode = 0o644) => ({ path, content: bytes(text), mode })

const uid = '0b1c2d3e-0000-4000-8000-0123456789ab'
const views = [{ path: '/var/log/pods', source: '/n1/logs' }]

function hostIn(t: { testdir(): string }): LinuxVolumeHost {
  return new LinuxVolumeHost({ clock, files, processes, rootDir: t.testdir(), views })
}

t.test('content is replaced atomically through the ..data symlink', async (t) => {
  const host = hostIn(t)
  const write = (...entries: ReturnType<typeof file>[]) =>
    host.writeFiles({ podUid: uid, volume: 'v', files: entries, fsGroup: undefined, isSecret: false })
  const path = await write(file('a', '1'), file('deep/b', '2', 0o400))
  t.equal(files.readText(`${path}/a`), '1')
  t.equal(files.readText(`${path}/deep/b`), '2')
  t.equal(files.readLink(`${path}/a`), '..data/a')
  const first = files.readLink(`${path}/..data`)
  t.equal(files.stat(`${path}/${first}/deep/b`)?.mode, 0o400)
  await write(file('a', '1'), file('deep/b', '2', 0o400))
  t.equal(files.readLink(`${path}/..data`), first, 'the same content is not written again')
  await write(file('a', '3'), file('c', '4'))
  t.not(files.readLink(`${path}/..data`), first)
  t.same(
    files.list(path).filter((name) => !name.startsWith('..')),
    ['a', 'c'],
  )
  t.equal(files.readText(`${path}/a`), '3')
  t.notOk(files.exists(`${path}/${first}`), 'the old one is gone')
})

t.test('a volume can be found after its creation, and is removed with its pod', async (t) => {
  const host = hostIn(t)
  const path = await host.prepareDirectory({
    podUid: uid,
    volume: 'v',
    medium: 'disk',
    sizeLimitBytes: undefined,
    fsGroup: undefined,
  })
  t.equal(await host.find(uid, 'v'), path)
  t.equal(files.stat(path)?.mode, 0o777)
  t.same(await host.listPods(), [uid])
  await host.removePod(uid)
  t.equal(await host.find(uid, 'v'), undefined)
})

t.test('a host path is checked by its type', async (t) => {
  const host = hostIn(t)
  const path = t.testdir({ file: 'x' })
  await host.checkHostPath(`${path}/file`, 'File')
  await t.rejects(host.checkHostPath(`${path}/file`, 'Directory'), /is not a directory but file/)
  await t.rejects(host.checkHostPath(`${path}/none`, 'File'), /is not a file but nothing/)
  await host.checkHostPath(`${path}/new`, 'DirectoryOrCreate')
  t.equal(files.stat(`${path}/new`)?.type, 'directory')
  await host.checkHostPath(`${path}/data/new`, '')
  t.equal(files.stat(`${path}/data/new`)?.type, 'directory')
  await host.checkHostPath(`${path}/file`, '')
})

t.test('a hostPath of 64,000 slashes does not block the kubelet', async (t) => {
  const host = hostIn(t)
  const before = process.cpuUsage()
  host.viewOf(`${'/'.repeat(64_000)}a`)
  t.ok(process.cpuUsage(before).user < 1_000_000)
})

t.test('a per-node directory is substituted whether a pod mounts it, a parent or a child', async (t) => {
  const host = hostIn(t)
  t.same(host.viewOf('/var/log/pods/'), { source: '/n1/logs', inner: [] })
  t.same(host.viewOf('/var/log/pods/a'), { source: '/n1/logs/a', inner: [] })
  t.same(host.viewOf('/var/log'), { source: '/var/log', inner: [{ path: '/pods', source: '/n1/logs' }] })
  t.same(host.viewOf('/').inner, [{ path: '/var/log/pods', source: '/n1/logs' }])
  t.same(host.viewOf('/var/log/pods-of-others'), { source: '/var/log/pods-of-others', inner: [] })
})

t.test('sizes are returned in the order of the paths', async (t) => {
  const host = hostIn(t)
  const path = t.testdir({ big: { a: 'x'.repeat(100_000) }, small: {} })
  const [none = -1, small = 0, big = 0] = await host.measure([`${path}/no`, `${path}/small`, `${path}/big`])
  t.equal(none, 0)
  t.ok(big >= 100_000 && small < 100_000, `${big} and ${small}`)
})

t.test('a child process deletes the volumes, and spares those of a pod that has returned', async (t) => {
  const rootDir = t.testdir({ pods: { [uid]: { volumes: { v: { old: '' } } } } })
  const run: typeof processes.run = async (call) => {
    await host.writePodFile(uid, 'hosts', 'new')
    return processes.run(call)
  }
  const host = new LinuxVolumeHost({ clock, files, processes: { ...processes, run }, rootDir })
  await host.removePod(uid)
  t.same([files.list(`${rootDir}/pods`), files.list(`${rootDir}/pods/${uid}`)], [[uid], ['hosts']])
})

t.test('the next kubelet finishes an interrupted deletion', async (t) => {
  const rootDir = t.testdir({ pods: { [uid]: { volumes: { v: { old: '' } } } } })
  const failing = { ...processes, run: () => Promise.reject(new Error('killed')) }
  await t.rejects(new LinuxVolumeHost({ clock, files, processes: failing, rootDir }).removePod(uid))
  const host = new LinuxVolumeHost({ clock, files, processes, rootDir })
  t.same([await host.listPods(), await host.find(uid, 'v')], [[uid], undefined])
  await host.removePod(uid)
  t.same(files.list(`${rootDir}/pods`), [])
})

t.test('a du that fails is an error, not a size of 0', async (t) => {
  const rootDir = t.testdir()
  const run = async () => ({ code: 1, signal: undefined, stdout: '', stderr: 'du: unrecognized option' })
  const host = new LinuxVolumeHost({ clock, files, processes: { ...processes, run }, rootDir, views })
  await t.rejects(host.measure([rootDir], 'inodes'), /cannot measure .*unrecognized option/)
})
