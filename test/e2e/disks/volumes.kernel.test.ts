/** The life of a claim that has a disk of its own, beside one that was a directory before. */
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { parseClusterFile } from '../../../cluster/definition/cluster-file.ts'
import { removeNodes } from '../../../cluster/network/node-cleanup.ts'
import { nightly } from '../../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs as timeout } from '../cluster.ts'
import { loopDevicesUnder, requireLoopDisks } from './loop-devices.ts'

requireLoopDisks(t)
const cluster = new E2eCluster('disks', 27_100)
const scratch = mkdtempSync(`${tmpdir()}/skedia-disks-`)
const backup = `${scratch}/backup.tar`
t.setTimeout(4 * timeout)
t.teardown(async () => {
  await cluster.purge()
  rmSync(scratch, { recursive: true })
})

const kubectl = (...args: readonly string[]) =>
  cluster.waitFor(`kubectl ${args.join(' ')}`, 120_000, async () => {
    const { code, stdout, stderr } = await cluster.run('kubectl', args)
    if (code !== 0) throw new Error(stderr)
    return stdout
  })
const inPod = (pod: string, script: string) => kubectl('exec', pod, '--', 'sh', '-ec', script)
const rows = async () => `${await inPod('old', 'cat /data/row')}${await inPod('db', 'cat /data/row')}`
const untilLoopDevices = (count: number) =>
  cluster.waitFor(
    `${count} loop devices`,
    120_000,
    async () => loopDevicesUnder(cluster.dir).length === count,
  )

async function deploy(name: string, accessMode = 'ReadWriteOnce'): Promise<void> {
  const manifests = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: ${name}},
 spec: {accessModes: [${accessMode}], resources: {requests: {storage: 8Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: ${name}}, spec: {terminationGracePeriodSeconds: 1,
 securityContext: {runAsUser: 1234, fsGroup: 5}, volumes: [{name: v, persistentVolumeClaim: {claimName: ${name}}}],
 containers: [{name: c, image: "skedia.local/web:1",
   volumeMounts: [{name: v, mountPath: /data}, {name: v, mountPath: /sub, subPath: sub}]}]}}`
  writeFileSync(`${scratch}/${name}.yaml`, manifests)
  await kubectl('create', '--validate=false', '-f', `${scratch}/${name}.yaml`)
  await inPod(name, `echo ${name} >/data/row`)
}

t.test('only a new claim of a single node gets a disk', { timeout }, async (t) => {
  await cluster.create('--minimal')
  await deploy('old')
  await cluster.mustSkedia('down')
  t.match(await cluster.skedia('up', '--detach', '--volume-type=disk', '--runtime=fake'), {
    code: 64,
    stderr: /needs real containers/,
  })
  await cluster.up('--volume-type=disk')
  await Promise.all([deploy('db'), deploy('brief'), deploy('shared', 'ReadWriteMany')])
  const claims = loopDevicesUnder(cluster.dir).map((line) => line.split('_').at(-1))
  t.same(claims.sort(), ['brief', 'db'])
  t.equal(await inPod('db', 'ls -A /data; stat -c %g /data/row'), 'row\nsub\n5\n')
})

t.test('a disk cannot be expanded, and is deleted with its claim', { timeout }, async (t) => {
  await kubectl('patch', 'pvc/brief', '-p', '{"spec": {"resources": {"requests": {"storage": "9Gi"}}}}')
  await cluster.waitFor('the refusal', timeout, async () =>
    (await kubectl('get', 'pvc/brief', '-o', 'json')).includes('cannot be expanded'),
  )
  await kubectl('delete', 'pod/brief', 'pvc/brief')
  await cluster.waitFor('the deletion', timeout, async () => !(await kubectl('get', 'pv')).includes('brief'))
  await untilLoopDevices(1)
  for (const part of ['volumes', 'disks'])
    t.notMatch(readdirSync(`${cluster.dir}/nodes/n1/${part}`).join(), /brief/)
})

t.test('a backup has its unsynced data, and none of its free space', { timeout }, async (t) => {
  await cluster.mustSkedia('backup', backup, '--volumes')
  t.ok(statSync(backup).size < 32 * 2 ** 20)
  await inPod('db', 'echo changed >/data/row')
  await cluster.mustSkedia('reset', backup)
  t.equal(await rows(), 'old\ndb\n')
  await untilLoopDevices(1)
})

t.test('down releases it, and it returns even without the option', { timeout }, async (t) => {
  await inPod('db', 'echo down >>/data/row')
  await cluster.mustSkedia('down')
  await untilLoopDevices(0)
  await cluster.up('--volume-type=directory')
  t.equal(await rows(), 'old\ndb\ndown\n')
})

t.test('it survives the loss of all processes, mounts and namespaces', { timeout, ...nightly }, async (t) => {
  const { platform, dir } = cluster
  cluster.killEverything('SIGSTOP')
  cluster.killEverything()
  await removeNodes(platform, {
    dir,
    cluster: parseClusterFile(platform.files.readText(`${dir}/cluster.json`)),
  })
  await untilLoopDevices(0)
  await cluster.up()
  t.equal(await rows(), 'old\ndb\ndown\n')
})

t.test('a backup brings it back after a purge', { timeout, ...nightly }, async (t) => {
  await cluster.create('--restore', backup)
  await cluster.mustSkedia('reset', backup)
  t.equal(await rows(), 'old\ndb\n')
})

t.test('a purge leaves no loop device', { timeout }, async (t) => {
  t.not(loopDevicesUnder(cluster.dir).length, 0)
  await cluster.purge()
  await untilLoopDevices(0)
})
