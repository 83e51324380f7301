/** `startCluster()` removes what a killed test run has left, and nothing that a user has made of it. */
import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import t from 'tap'
import { testTimeoutMs } from '../cluster.ts'
import { observeBystander } from './bystanders.ts'
import { freezeAndKill, pidsOf, processes, sh, Workspace } from './workspace.ts'

const workspace = new Workspace()
const { root } = workspace
const options = { timeout: testTimeoutMs }

t.setTimeout(2 * testTimeoutMs)
t.teardown(() => workspace.close())

const commandOf = (rest: string, TMPDIR: string) => ({
  command: process.execPath,
  args: [
    '--input-type=module',
    '-e',
    `const cluster = await (await import('skedia')).startCluster({ members: 1, nodes: 0 }); ${rest}`,
  ],
  env: { ...workspace.env, TMPDIR },
})
const runTest = (temporary = root) =>
  processes.run({ ...commandOf('await cluster.close()', temporary), timeoutMs: testTimeoutMs })

/** Returns the directory of its cluster. */
async function killTestRun(): Promise<string> {
  const run = await processes.spawn(commandOf('console.log("started"); setInterval(() => {}, 1000)', root))
  const before = readdirSync(root)
  await new Promise((resolve) => {
    run.onLine = resolve
  })
  const name = readdirSync(root).find((one) => one.startsWith('skedia-cluster-') && !before.includes(one))
  const pids = [run.pid, ...pidsOf(`${root}/${name}`)]
  await freezeAndKill(pids, pids)
  return `${root}/${name}`
}

void t.test('copies, links and archives of an abandoned cluster stay', { ...options }, async (t) => {
  const left = await killTestRun()
  const saved = `${root}/saved${left.slice(root.length)}`
  const other = `${root}/other${left.slice(root.length)}`
  for (const name of ['saved', 'other']) mkdirSync(`${root}/${name}`)
  const scripts = {
    [`${left}.tgz`]: 'tar -C "$1" -czf "$2" logs',
    [`${left}.tar`]: 'tar -C "$1" -cf "$2" logs',
    [`${left}.json`]: 'cp "$1"/cluster.json "$2"',
    [`${left}.bak`]: 'cp -a "$1" "$2"',
    [`${left.slice(0, -4)}copy`]: 'cp -a "$1" "$2"',
    [saved]: 'cp -a "$1" "$2"',
    [other]: 'cp -a "$1" "$2"',
  }
  for (const [path, script] of Object.entries(scripts)) sh(script, left, path)
  await workspace.mustSkedia(saved, 'up', '--detach')
  const bystander = { dir: saved, pids: pidsOf(saved) }
  const before = observeBystander(workspace, bystander)

  await runTest(`${root}/other`)
  await runTest()
  t.notOk(existsSync(left), 'the abandoned cluster is removed')
  t.same(Object.keys(scripts).filter(existsSync), Object.keys(scripts))
  t.same(observeBystander(workspace, bystander), before)
})

void t.test('an abandoned cluster stays once a user has moved or started it', { ...options }, async (t) => {
  const first = await killTestRun()
  const moved = `${root}/moved${first.slice(root.length)}`
  mkdirSync(`${root}/moved`)
  renameSync(first, moved)
  const started = await killTestRun()
  await workspace.mustSkedia(started, 'up', '--detach')
  await workspace.mustSkedia(started, 'down')
  await runTest(`${root}/moved`)
  await runTest()
  t.ok(existsSync(`${moved}/cluster.json`))
  t.ok(existsSync(`${started}/cluster.json`))
})
