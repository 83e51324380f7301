/** A cluster on a small file system of its own. Needs root, to mount it. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { writeLayout } from '../../../kubelet/images/image-build.ts'
import { E2eCluster, testTimeoutMs } from '../cluster.ts'

const mebibyte = 2 ** 20
const basePort = 27_900
const cluster = new E2eCluster('full-disk', basePort)
const scratch = mkdtempSync(`${tmpdir()}/skedia-full-disk-`)
const disk = `${scratch}/disk`
const dir = `${disk}/state`
const skedia = (...args: readonly string[]) =>
  cluster.run(process.execPath, ['bin/skedia.js', ...args, '--dir', dir])

mkdirSync(disk)
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=320m', 'tmpfs', disk])
t.setTimeout(testTimeoutMs)
t.teardown(async () => {
  await skedia('down', '--purge')
  execFileSync('umount', [disk])
  rmSync(scratch, { recursive: true })
})

void t.test('a backup leaves the store the space that it needs', { timeout: testTimeoutMs }, async (t) => {
  t.match(await skedia('up', '--detach', '--minimal', '--runtime=fake', `--base-port=${basePort}`), {
    code: 0,
  })
  const { bavail, bsize } = statfsSync(disk)
  writeFileSync(`${disk}/filler`, new Uint8Array(bavail * bsize - 110 * mebibyte))

  t.match(await skedia('backup', `${disk}/backup.tar`), {
    stderr: /leave the store less than 128 MiB.*E_BACKUP/s,
  })
  t.same(readdirSync(disk), ['filler', 'state'])
  t.match(await skedia('backup', `${scratch}/backup.tar`), { code: 0 }, 'another file system takes it')
  rmSync(`${disk}/filler`)
  t.match(await skedia('backup', `${disk}/backup.tar`), { code: 0 }, 'so does this one, with free space')
  t.ok(existsSync(`${disk}/backup.tar`))
})

void t.test('an image that does not fit is loaded once space has been freed, as advised', async (t) => {
  const images = `${dir}/images`
  mkdirSync(images, { recursive: true })
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', images])
  t.teardown(() => {
    execFileSync('umount', [images])
  })
  const file = { type: 'file', path: 'large', content: new Uint8Array(2 * mebibyte), mode: 0o644 } as const
  const image = { name: 'large.test/app:1', architecture: 'amd64', layers: [[file]], config: {} }
  await writeLayout(cluster.platform, `${scratch}/image`, [image])
  writeFileSync(`${scratch}/docker`, `#!/bin/sh\nexec tar -C '${scratch}/image' -c .`, { mode: 0o755 })
  const commands = [
    ['import', image.name, `--from=${scratch}/docker`],
    ['load', `${scratch}/image`],
  ]
  for (const args of commands)
    t.match(await skedia('image', ...args), { code: 1, stderr: /fix +df -h .*E_IMAGE/s })
  execFileSync('mount', ['-o', 'remount,size=16m', images])
  for (const args of commands) t.match(await skedia('image', ...args), { code: 0, stdout: image.name })
})

void t.test('no new cluster is created while the disk of the old one is not mounted', async (t) => {
  const aside = `${scratch}/aside`
  await skedia('down')
  mkdirSync(aside)
  execFileSync('mount', ['--bind', disk, aside])
  execFileSync('umount', [disk])
  const refusal = await skedia('up', '--detach')
  const created = readdirSync(disk)
  execFileSync('mount', ['--bind', aside, disk])
  execFileSync('umount', [aside])
  t.match(refusal, { code: 73, stderr: `mount ${disk}` })
  t.same(created, [])
  t.match(await skedia('up', '--detach'), { code: 0 })
})
