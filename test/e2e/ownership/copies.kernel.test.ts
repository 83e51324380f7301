/** A copy has the id of its original, and so the same names for cgroups, links and namespaces. */
import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { parseJsonOutput, testTimeoutMs } from '../cluster.ts'
import { checkCommands, checkCopies, copyScripts } from './bystanders.ts'
import { freezeAndKill, pidsOf, sh, processStateOf, waitUntil, Workspace } from './workspace.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const workspace = new Workspace()
const { root } = workspace
const original = `${root}/original`
const options = { timeout: testTimeoutMs }

t.setTimeout(2 * testTimeoutMs)
t.afterEach(() => workspace.purgeAll())
t.teardown(() => workspace.close())

const pod = `{apiVersion: v1, kind: Pod, metadata: {name: web},
  spec: {terminationGracePeriodSeconds: 1, containers: [{name: c, image: "skedia.local/web:1"}]}}`

function podPids(id: string): readonly number[] {
  const script =
    'find /sys/fs/cgroup -path "*/skedia/$1/*" -name cgroup.procs -exec cat {} + 2>/dev/null || true'
  return [...new Set(sh(script, id).match(/\d+/g))].map(Number).toSorted()
}

function hostResources(id: string): readonly string[] {
  const script = `{ ls /sys/class/net /run/netns /run; ls /sys/fs/cgroup/skedia /sys/fs/cgroup/*/skedia; nft list tables; } 2>/dev/null || true`
  return sh(script)
    .split('\n')
    .filter((line) => line.includes(id))
}

/** Returns when the container runs its own program. */
async function bystanderWithPod(dir: string, id: string) {
  const isStarted = (pid: number) =>
    !sh('cat /proc/$1/cmdline 2>/dev/null || echo runc', `${pid}`).includes('runc')
  await waitUntil('the pod runs', () => podPids(id).some(isStarted))
  const mounts = () => sh('grep -cF "$1/nodes" /proc/self/mountinfo', dir)
  return { dir, pids: [...pidsOf(dir), ...podPids(id)], observe: () => [hostResources(id), mounts()] }
}

void t.test(
  'the pods and the network belong to the directory that last started them',
  { ...options },
  async (t) => {
    await workspace.mustSkedia(original, 'up', '--detach', '--minimal', '--runtime=runc')
    const { id } = parseJsonOutput<{ id: string }>(readFileSync(`${original}/cluster.json`, 'utf8'))
    await workspace.mustSkedia(original, 'down')
    const early = `${root}/early`
    const successor = `${root}/successor`
    sh('printf %s "$2" > "$1"/manifests/n1/web.yaml', original, pod)
    for (const dir of [early, successor]) sh(copyScripts['an unpacked archive'], original, dir)

    await workspace.mustSkedia(original, 'up', '--detach')
    const bystander = await bystanderWithPod(original, id)
    await checkCopies(t, workspace, bystander)
    const refusal = { code: 73, stderr: `down --dir ${original}` }
    t.match(await workspace.skedia(successor, 'up', '--detach'), refusal)

    // Only the pod survives.
    await freezeAndKill(pidsOf(original), pidsOf(original))
    t.match(await workspace.skedia(successor, 'up', '--detach'), refusal)
    await checkCommands(t, workspace, bystander, { dir: early, kind: 'a copy of the stopped cluster' })
    t.equal(processStateOf(bystander.pids.at(-1) ?? 0), 'running')

    await workspace.mustSkedia(original, 'down')
    await workspace.mustSkedia(successor, 'up', '--detach')
    const running = await bystanderWithPod(successor, id)
    await checkCommands(t, workspace, running, { dir: original, kind: 'the original' })
    await workspace.mustSkedia(successor, 'down', '--purge')
    t.same(hostResources(id), [])
  },
)

void t.test(
  'a clone of the disk has the same inode numbers, and is another cluster',
  { ...options },
  async (t) => {
    sh(
      'cd "$1"; mkdir one two; truncate -s 1G one.img; mkfs.ext4 -q one.img; mount -o loop one.img one',
      root,
    )
    const dir = `${root}/one/c`
    try {
      await workspace.mustSkedia(dir, 'up', '--detach', '--minimal', '--runtime=fake')
      const clone = 'fsfreeze -f one; cp --sparse=always one.img two.img || true; fsfreeze -u one'
      sh(`cd "$1"; ${clone}; mount -o loop two.img two`, root)
      await checkCommands(
        t,
        workspace,
        { dir, pids: pidsOf(dir) },
        { dir: `${root}/two/c`, kind: 'the clone' },
      )
      t.ok(existsSync(dir))
    } finally {
      await workspace.purgeAll()
      sh('cd "$1"; umount one two', root)
    }
  },
)
