/** Cleanup must never delete files or kill processes that are not Skedia's. Needs root. */
import { mkdtempSync } from 'node:fs'
import t from 'tap'
import { mountPointsUnder, unmountUnder } from '../../lib/platform/host/mounts.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { createLinuxNodeHost } from './linux-node-host.ts'
import { LinuxStorageHost } from '../volumes/linux-storage-host.ts'
import { LinuxVolumeHost } from '../volumes/linux-volume-host.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const { clock, files, processes } = platform
const dir = mkdtempSync('/tmp/skedia-safety-')
const userFile = `${dir}/user/sub/file`
files.makeDirectory(`${dir}/user/sub`)
files.write(userFile, 'precious')
files.makeDirectory(`${dir}/real`)
files.symlink('real', `${dir}/link`)
t.teardown(async () => {
  await unmountUnder(platform, dir)
  files.removeTree(dir)
})

for (const name of ['./dot', 'link/n1', 'a space\tand tab']) {
  t.test(`removing a pod under ${JSON.stringify(name)} keeps the source of its subPath`, async (t) => {
    const host = new LinuxVolumeHost({ clock, files, processes, rootDir: `${dir}/${name}` })
    const memory = {
      podUid: 'u',
      volume: 'v',
      medium: 'memory',
      sizeLimitBytes: undefined,
      fsGroup: undefined,
    } as const
    await host.prepareDirectory(memory)
    await host.prepareDirectory(memory)
    await host.mountSubPath({
      podUid: 'u',
      container: 'c',
      index: 0,
      volumePath: `${dir}/user`,
      subPath: 'sub',
    })
    t.equal(mountPointsUnder(files, dir).length, 2, 'the emptyDir is mounted once')
    t.throws(() => files.removeTree(`${dir}/${name}`), /is a mount point/)
    await host.removePod('u')
    t.same(files.list(`${dir}/${name}/pods`), [])
    t.equal(files.readText(userFile), 'precious')
  })
}

t.test('a persistent volume is not deleted through a bind mount', async (t) => {
  const path = await new LinuxStorageHost({ files, processes, rootDir: `${dir}/link` }).createVolumeDirectory(
    'pv',
  )
  const host = new LinuxStorageHost({ files, processes, rootDir: `${dir}/real` })
  await processes.run({ command: 'mount', args: ['--bind', `${dir}/user`, path], timeoutMs: 10_000 })
  await t.rejects(host.removeVolume(path), /is a mount point/)
  await unmountUnder(platform, path)
  await host.removeVolume(path)
  t.same([files.exists(path), files.exists(userFile)], [false, true])
})

t.test('a stray container directory kills no process that mentions its name or reuses its pid', async (t) => {
  const name = String(processes.pid).padStart(64, 'a')
  const bystander = await processes.spawn({ command: 'perl', args: ['-e', '<STDIN>', name] })
  const rootDir = `${dir}/node`
  files.makeDirectory(`${rootDir}/containers/${name}`)
  files.write(
    `${rootDir}/containers/${name}/shim.json`,
    JSON.stringify({ shimPid: bystander.pid, shimStartTicks: 1 }),
  )
  const host = await createLinuxNodeHost(platform, {
    rootDir,
    logDir: `${dir}/log`,
    podCidr: '10.251.0.0/24',
    cgroupRoot: `/${name}`,
  })
  await host.runtime.close()
  t.same(files.list(`${rootDir}/containers`), [])
  bystander.kill('SIGTERM')
  t.equal((await bystander.exited).signal, 'SIGTERM')
})

t.test("files that others put into a node's directory are not taken for pods or containers", async (t) => {
  const rootDir = `${dir}/shared-node`
  const uid = '0b1c2d3e-0000-4000-8000-0123456789ab'
  const foreign = ['logs', 'pods', 'containers', 'checkpoints', 'images/tmp'].flatMap((parent) =>
    ['flb_kube.db', 'notes_', 'a_b_..', 'model.json', 'a_b_c/file', `position_${uid}`].map(
      (name) => `${rootDir}/${parent}/${name}`,
    ),
  )
  const own = [`${rootDir}/logs/default_web_${uid}/c/0.log`, `${rootDir}/pods/${uid}/volumes/v/file`]
  for (const path of [...foreign, ...own]) {
    files.makeDirectory(path.slice(0, path.lastIndexOf('/')))
    files.write(path, '{}')
  }
  const { runtime, volumes, checkpoints } = await createLinuxNodeHost(platform, {
    rootDir,
    logDir: `${dir}/log`,
    podCidr: '10.251.0.0/24',
    cgroupRoot: `/shared-${processes.pid}`,
  })
  t.teardown(() => runtime.close())
  t.same([runtime.listPods?.(), await volumes.listPods()], [[uid], [uid]])
  t.same([await checkpoints.list(), await checkpoints.load()], [[], []])
  for (const bad of ['', '.', '..', '../logs']) await t.rejects(volumes.removePod(bad), /refusing to delete/)
  await runtime.releasePod(uid)
  await volumes.removePod(uid)
  t.same([...foreign, ...own].filter(files.exists), foreign)
})
