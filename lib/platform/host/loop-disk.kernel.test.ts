/**
 * A broken guard would shut down the file system at the given path. Every path here is therefore on a tmpfs
 * or a loop disk that this file has mounted.
 */
import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { LoopDisk, type LoopDiskHost, loopDiskObstacle, tryLoopDisk } from './loop-disk.ts'
import { isMountPoint, unmountUnder } from './mounts.ts'
import { createNodePlatform } from '../node/platform.ts'
import { skipFile } from '../testing/skip.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const { files } = platform
const obstacle = loopDiskObstacle(files, { uid: process.getuid?.(), env: process.env })
if (obstacle) skipFile(t, `needs ${obstacle}`)

const dir = mkdtempSync(`${tmpdir()}/skedia loop-`)
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=256m', 'tmpfs', dir])
t.setTimeout(300_000)
t.teardown(async () => {
  await unmountUnder(platform, dir)
  files.removeTree(dir)
})

const diskAt = (name: string, mountPoint = name, host: LoopDiskHost = platform) =>
  new LoopDisk(host, { image: `${dir}/${name}.img`, mountPoint: `${dir}/${mountPoint}` })
const sh = ({ path }: LoopDisk, script: string) =>
  execFileSync('sh', ['-ec', script], { cwd: path, encoding: 'utf8' })

async function created(name: string): Promise<LoopDisk> {
  const disk = diskAt(name)
  await disk.create(0)
  return disk
}

t.test('a power cut refuses every file system but that of its own image', async (t) => {
  const own = await created('own')
  const other = await created('other')
  files.makeDirectory(`${dir}/bare`)
  files.symlink(`${dir}/other`, `${dir}/link`)
  files.symlink(other.image, `${dir}/alias.img`)
  for (const [image, mountPoint, reason] of [
    ['own', 'bare', /not on a loop device/],
    ['own', 'missing', /cannot be opened/],
    ['own', 'link', /cannot be opened/],
    ['own', 'other', /has another image/],
    ['own', 'other/data', /has another image/],
    ['alias', 'other', /not a regular file/],
    ['missing', 'other', /not a regular file/],
  ] as const)
    await t.rejects(diskAt(image, mountPoint).cutPower(), reason, `${image}.img at ${mountPoint}`)
  execFileSync('mount', ['--bind', `${dir}/other`, `${dir}/own`])
  await t.rejects(own.cutPower(), /has another image/, 'another disk is mounted over it')
  t.equal(sh(other, 'echo works >file; sync file; cat file'), 'works\n')
})

for (const isHeld of [false, true])
  t.test(
    `a power cut keeps only synced data${isHeld ? ', although the disk is still open' : ''}`,
    async (t) => {
      const disk = await created(`cut-${isHeld}`)
      sh(disk, 'echo synced | tee appended overwritten; sync appended overwritten .')
      const held = isHeld && openSync(`${disk.path}/appended`, 'r')
      sh(disk, 'echo lost >>appended; echo lost 1<>overwritten; echo lost >new')
      await disk.cutPower()
      t.throws(() => files.readText(`${disk.path}/appended`), { code: 'EIO' })
      await disk.mount()
      t.equal(sh(disk, 'cat *'), 'synced\nsynced\n')
      sh(disk, 'echo later >>appended')
      if (held) closeSync(held)
      await unmountUnder(platform, `${dir}/cut-${isHeld}`)
      await disk.mount()
      t.equal(sh(disk, 'cat appended'), 'synced\nlater\n')
    },
  )

t.test('a disk stays full through a power cut, until it is freed or unmounted', async (t) => {
  const disk = await created('full')
  const write = () => writeFileSync(`${disk.path}/file`, Buffer.alloc(8192), { flag: 'a' })
  await disk.setFull(true)
  const checksum = () => sh(disk, 'sync -f .; sync -f .; cksum <../../full.img')
  const before = checksum()
  await disk.setFull(true)
  t.equal(checksum(), before, 'keeping it full does not change the image')
  t.throws(write, { code: 'ENOSPC' })
  await disk.cutPower()
  await disk.mount()
  t.throws(write, { code: 'ENOSPC' })
  await disk.cutPower()
  await disk.setFull(false)
  t.doesNotThrow(write)
  await disk.setFull(true)
  await unmountUnder(platform, `${dir}/full`)
  await disk.mount()
  t.doesNotThrow(write)
})

t.test('a flipped bit is in the written part of the largest file in use, and is durable', async (t) => {
  const disk = await created('flip')
  files.write(`${dir}/outside`, 'x'.repeat(100_000))
  files.symlink(`${dir}/outside`, `${disk.path}/link`)
  t.equal(await disk.flipBit(), undefined)
  sh(disk, 'seq 99999 >old; touch -d yesterday old; truncate -s 1M spare; echo 1 >pid')
  sh(disk, 'printf 00000000 >"a log"; truncate -s 64K "a log"; sync -f .')
  t.same(await disk.flipBit(), { file: 'a log', offset: 4 })
  await disk.cutPower()
  await disk.mount()
  t.equal(sh(disk, 'head -c 8 "a log"'), '00001000')
})

t.test('a file that is deleted just before its bit is flipped gives way to the next', async (t) => {
  const disk = await created('race')
  sh(disk, 'seq 999 >segment; printf 00 >log')
  const run: typeof platform.processes.run = (options) => {
    if (options.args.includes('flip-bit')) sh(disk, 'rm -f segment')
    return platform.processes.run(options)
  }
  const racing = diskAt('race', 'race', { files, processes: { ...platform.processes, run } })
  t.same(await racing.flipBit(), { file: 'log', offset: 1 })
})

t.test('a missing or damaged image is an error, and is not replaced', async (t) => {
  await t.rejects(diskAt('lost').mount(), { code: 'ENOENT' })
  t.notOk(files.exists(`${dir}/lost.img`))
  files.write(`${dir}/lost.img`, 'damaged')
  await t.rejects(diskAt('lost').create(0), /mount/)
  t.equal(files.readText(`${dir}/lost.img`), 'damaged')
})

t.test('after a failure at any step, the same call succeeds and nothing is left over', async (t) => {
  for (let failAt = 1, count = Infinity; count >= failAt - 1; failAt += 1) {
    count = 0
    const crash = new Error('crashed')
    const run: typeof platform.processes.run = async (options) => {
      const result = await platform.processes.run(options)
      count += 1
      if (count === failAt) throw crash
      return result
    }
    const disk = diskAt('steps', 'steps', { files, processes: { ...platform.processes, run } })
    const repeated = (call: () => Promise<void>) =>
      call().catch((error: unknown) => (error === crash ? call() : Promise.reject(error)))
    await repeated(() => disk.create(0))
    sh(disk, 'echo synced >file; sync file .')
    const held = openSync(`${disk.path}/file`, 'r')
    await repeated(() => disk.cutPower())
    await repeated(() => disk.mount())
    closeSync(held)
    t.equal(sh(disk, 'echo later >>file; cat file'), 'synced\nlater\n', `step ${failAt}`)
    await repeated(() => disk.remove())
    t.notMatch(files.list(dir).join(), /steps/)
  }
})

t.test('a disk neither unmounts nor changes a file system that is not its own', async (t) => {
  const other = await created('bystander')
  files.makeDirectory(`${dir}/memory`)
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', `${dir}/memory`])
  files.symlink(`${dir}/memory`, `${dir}/shortcut`)
  for (const mountPoint of ['shortcut', 'memory', 'bystander']) {
    const disk = diskAt('intruder', mountPoint)
    await t.rejects(disk.create(0), /is a link or has another file system/, mountPoint)
    await disk.sync()
    await disk.unmount()
    await (mountPoint === 'shortcut' ? disk.remove() : t.rejects(disk.remove(), { code: 'EBUSY' }))
  }
  t.same(
    [isMountPoint(files, `${dir}/memory`), files.list(`${dir}/memory`), other.isMounted],
    [true, [], true],
  )
})

t.test('a disk follows an image that has been moved aside or deleted', async (t) => {
  const disk = await created('restored')
  files.makeDirectory(`${dir}/aside`)
  for (const discard of [
    () => files.rename(disk.image, `${dir}/aside/restored.img`),
    () => files.remove(disk.image),
  ]) {
    sh(disk, 'echo old >file')
    discard()
    await disk.create(0)
    t.same(files.list(disk.path), [])
  }
})

/** A host whose programs run behind `prefix`. */
const hostWith = (...prefix: readonly [string, ...string[]]): LoopDiskHost => ({
  files,
  processes: {
    ...platform.processes,
    run: ({ command, args, ...options }) =>
      platform.processes.run({
        ...options,
        command: prefix[0],
        args: [...prefix.slice(1), command, ...args],
      }),
  },
})

t.test('the trial of a disk names what the host forbids, and leaves nothing', async (t) => {
  files.makeDirectory(`${dir}/try`)
  t.equal(await tryLoopDisk(platform, `${dir}/try`), undefined)
  const unprivileged = hostWith('setpriv', '--bounding-set', '-sys_admin')
  t.match(await tryLoopDisk(unprivileged, `${dir}/try`), /a trial failed: mount: /)
  t.same(files.list(`${dir}/try`), [])
})

t.test('no disk runs sync without -f, which in the coreutils in Rust syncs every disk', async (t) => {
  files.makeDirectory(`${dir}/bin`)
  files.write(`${dir}/bin/sync`, '#!/bin/sh\n[ "$1" = -f ] && exec /bin/sync "$@"', { mode: 0o755 })
  t.equal(
    await tryLoopDisk(hostWith('env', `PATH=${dir}/bin:/usr/sbin:${process.env['PATH']}`), `${dir}/bin`),
    undefined,
  )
})

t.test(
  'a disk is mounted although /dev has no node for the free loop device, as in a container',
  async (t) => {
    const program = `
    const { tryLoopDisk } = await import('./dist/lib/platform/host/loop-disk.js')
    const { createNodePlatform } = await import('./dist/lib/platform/node/platform.js')
    console.log(await tryLoopDisk(createNodePlatform({ component: 'test' }), process.argv[1]) ?? 'works')`
    const script = `mkdir "$0"; mount -t tmpfs none "$0"; cp -a /dev/null /dev/urandom /dev/loop-control "$0"
    mount --move "$0" /dev; exec "$1" --input-type=module -e "$2" "$0"`
    const args = ['--mount', 'sh', '-ec', script, `${dir}/dev`, process.execPath, program]
    t.equal(execFileSync('unshare', args, { encoding: 'utf8' }), 'works\n')
  },
)
