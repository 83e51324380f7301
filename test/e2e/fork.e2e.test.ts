/** Forks the store's history twice, and follows each piece of advice that `skedia status` gives. */
import { cpSync, renameSync, rmSync } from 'node:fs'
import t from 'tap'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const cluster = new E2eCluster('fork', undefined)
const options = { timeout: testTimeoutMs }

t.setTimeout(2 * testTimeoutMs)
t.teardown(async () => {
  await cluster.purge()
})

const kill = (name: string) => cluster.mustSkedia('kill', name, '--no-measure')
const kubectl = (...args: readonly string[]) => cluster.run('kubectl', ['--request-timeout=10s', ...args])
const forkProblem = () =>
  cluster.waitFor('the fork to be reported', 60_000, async () => {
    const { quorum, problems } = await cluster.status()
    return quorum ? problems.find(({ code }) => code === 'member-forked') : undefined
  })

async function create(name: string): Promise<void> {
  await cluster.waitFor(`${name} to be created`, 60_000, async () => {
    const { code, stderr } = await kubectl('create', 'configmap', name)
    return code === 0 || stderr.includes('already exists')
  })
}

/** Leaves `ROUND-old` only on m1, and `ROUND-new` only on m2 and m3. */
async function fork(round: string): Promise<void> {
  const directory = `${cluster.dir}/data/m2`
  const copy = `${cluster.dir}/copy`
  await kill('m2')
  cpSync(directory, copy, { recursive: true })
  await cluster.mustSkedia('start', 'm2')
  await kill('m3')
  await create(`${round}-old`)
  // The next entry records on m1's disk that the previous one is committed.
  await create(`after-${round}`)
  for (const name of ['m1', 'm2']) await kill(name)
  rmSync(directory, { recursive: true })
  renameSync(copy, directory)
  await Promise.all(['m2', 'm3'].map((name) => cluster.mustSkedia('start', name)))
  await create(`${round}-new`)
  // The exit code is ignored. The command fails unless m1 is seen to be ready before the leader contacts it.
  await cluster.skedia('start', 'm1')
}

/** Returns the output of the last command. */
async function follow({ fixes }: ReportedProblem, purpose: string): Promise<string> {
  let output = ''
  for (const { command } of fixes.filter(({ why }) => why?.startsWith(purpose))) {
    const [, name = '', ...args] = command.split(' ')
    output = await cluster.mustSkedia(name, ...args, ...(name === 'recover' ? ['--yes'] : []))
  }
  await cluster.waitFor('three healthy members', 60_000, async () => {
    const { toleratesLosing, problems } = await cluster.status()
    return toleratesLosing === 1 && problems.every(({ severity }) => severity !== 'error')
  })
  return output
}

/** A list comes from the apiserver's cache, and a get from the store. */
async function listAndGet(round: string): Promise<readonly unknown[]> {
  const results = [
    await kubectl('get', 'configmaps', '-o=name'),
    await kubectl('get', 'configmaps', `${round}-old`, `${round}-new`, '--ignore-not-found', '-o=name'),
  ]
  return results.map(({ stdout }) => stdout.match(new RegExp(`${round}-\\w+`, 'g')))
}

void t.test("the advice keeps the others' history, in the store and in caches", { ...options }, async (t) => {
  await cluster.create('--runtime=fake', '--apiservers=1')
  await fork('first')
  const problem = await forkProblem()
  t.match(problem, { severity: 'error', message: /^m1 has stopped serving/ })
  t.match(await cluster.status(), { toleratesLosing: 0, members: [{ role: 'forked', healthy: false }] })
  t.match(await cluster.skedia('member', 'replace', 'm1'), { code: 1, stderr: /has forked/ })
  t.match(await follow(problem, "to keep the others' history"), /May be lost .* only m1/)
  t.same(await listAndGet('first'), [['first-new'], ['first-new']])
})

void t.test(
  'recovering from a forked member keeps its history, also after a restart',
  { ...options },
  async (t) => {
    await fork('second')
    await forkProblem()
    await cluster.mustSkedia('down')
    t.match(await cluster.skedia('up', '--detach'), { code: 1, stdout: /✗ m1 has stopped serving/ })
    t.notMatch(await follow(await forkProblem(), 'to keep the history of m1'), /nothing is lost/)
    t.same(await listAndGet('second'), [['second-old'], ['second-old']])
  },
)
