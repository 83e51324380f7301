/** `skedia reset` with real containers, also when it is killed after each of its steps. */
import t from 'tap'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { nightly, skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { RealSite } from './real-site.ts'
import { StepKiller } from './step-killer.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const cluster = new E2eCluster('reset', 23_800)
const site = new RealSite(() => new Map([['local', cluster]]))
const scratch = mkdtempSync(`${tmpdir()}/skedia-reset-`)
const killer = new StepKiller(scratch)
const backup = `${scratch}/clean.tar`
const options = { timeout: 2 * testTimeoutMs }
process.env['NODE_OPTIONS'] = killer.nodeOptions

const manifests = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db}, spec: {terminationGracePeriodSeconds: 1, securityContext: {runAsUser: 1234},
 volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
 containers: [{name: c, image: "skedia.local/web:1", volumeMounts: [{name: data, mountPath: /data}]}]}}`

t.setTimeout(3 * testTimeoutMs)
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
const inPod = (script: string) => kubectl('exec', 'db', '--', 'sh', '-ec', script)
const state = async () =>
  `${await inPod('cd /data; cat *; stat -c "%u %a" row')}${await kubectl('get', 'secrets', '-o', 'name')}`
const clean = 'one\n1234 600\n'
const changed = 'two\nmore\n1234 600\nsecret/later\n'

async function change(): Promise<void> {
  await inPod('echo two > /data/row; echo more > /data/second')
  await kubectl('create', 'secret', 'generic', 'later')
}

void t.test('a reset brings back the objects and the data of a claim', { ...options }, async (t) => {
  await cluster.create('--minimal')
  writeFileSync(`${scratch}/db.yaml`, manifests)
  await kubectl('create', '--validate=false', '-f', `${scratch}/db.yaml`)
  await inPod('umask 077; echo one > /data/row')
  await cluster.mustSkedia('backup', backup, '--volumes')
  await change()

  writeFileSync(`${backup}.bad`, readFileSync(backup, 'latin1').replace('one\n', 'owe\n'), 'latin1')
  t.match(await cluster.skedia('reset', `${backup}.bad`), { stderr: /nothing has changed[^]*E_BACKUP/ })
  t.equal(await state(), changed)

  const printed = await cluster.mustSkedia('reset', backup)
  t.equal(await state(), clean)
  await cluster.mustSkedia('reset', `${/skedia reset (\S+)/.exec(printed)?.[1]}`)
  t.equal(await state(), changed, 'the printed command undoes it')
  await cluster.mustSkedia('reset', backup)
  t.equal(await state(), clean)
  t.notOk(existsSync(`${cluster.dir}/nodes/n1/volumes.old`))
})

void t.test('a reset that is killed is undone or finished', { ...options }, async (t) => {
  await change()
  t.ok(await killer.during(2, () => cluster.skedia('reset', backup)), 'after the staging')
  await site.settle()
  t.equal(await state(), changed)
  for (const [count, step] of [
    [4, 'the controllers have stopped'],
    [5, 'the volumes are replaced'],
  ] as const) {
    t.ok(await killer.during(count, () => cluster.skedia('reset', backup)), step)
    await site.settle()
    await cluster.waitFor(
      'the reset to end',
      120_000,
      async () => !existsSync(`${cluster.dir}/operations.json`),
    )
    t.equal(await state(), clean)
    await change()
  }
})

void t.test('a backup refuses volumes that keep changing', { ...options, ...nightly }, async (t) => {
  // Make the volume large. Both copies of a small volume could be made during one moment in which the writer
  // has no CPU.
  await inPod('dd if=/dev/zero of=/data/filler bs=1M count=64')
  await inPod('(while :; do echo x >> /data/log; done) >/dev/null 2>&1 & until [ -s /data/log ]; do :; done')
  t.match(await cluster.skedia('backup', `${backup}.2`, '--volumes'), { stderr: /a pod keeps writing/ })
  t.notOk(existsSync(`${backup}.2`))
  t.match(await cluster.skedia('reset', backup), { code: 0 }, 'but they do not prevent a reset')
})
