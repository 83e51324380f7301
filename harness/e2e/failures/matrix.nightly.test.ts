/** Every process against every single failure, while kubectl keeps scaling a Deployment. */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { skipFile } from '../../../platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from '../cluster.ts'
import { hasKubectl } from '../user.ts'
import { buildDiskFaults, type Cell, FailureMatrix, titleOf } from './matrix.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')
for (const program of ['cc', 'prlimit'])
  if (spawnSync(program, ['--version']).error) skipFile(t, `needs ${program}`)

const members = ['leader', 'follower', 'other follower']
const apiservers = ['a1', 'a2']
const leaders = ['scheduler', 'controller-manager']
const components = [
  ...members,
  ...apiservers,
  ...leaders,
  ...leaders.map((kind) => `standby ${kind}`),
  'n1',
  'p1',
  'f1',
]
const pairs = (targets: readonly string[], peers: readonly string[]) =>
  targets.flatMap((target) => peers.map((peer) => ({ target, peer })))
const links = [
  ...pairs(['follower'], ['leader', 'other follower']),
  ...pairs(['a1'], members),
  ...pairs([...leaders, 'n1', 'supervisor'], apiservers),
]
const cells: readonly Cell[] = [
  ...(['kill', 'freeze', 'hung disk', 'full disk', 'no descriptors'] as const).flatMap((fault) =>
    [...components, 'supervisor', 'watchdog'].map((target) => ({ target, fault })),
  ),
  ...members.map((target): Cell => ({ target, fault: 'hung syncs' })),
  ...components.map((target): Cell => ({ target, fault: 'cut' })),
  ...(['no link to', 'no link from', 'no link with'] as const).flatMap((fault) =>
    links.map((link) => ({ ...link, fault })),
  ),
]
/** These outlast every Lease and the grace period of a node. */
const longCells: readonly Cell[] = [
  { target: 'follower', fault: 'hung syncs' },
  { target: 'a1', fault: 'freeze' },
]
/** Less than a Lease. `npm run bench -- failures` measures the actual gaps. */
const boundMs = 10_000

const cluster = new E2eCluster('matrix', 15_800)
t.setTimeout(12 * testTimeoutMs)
t.teardown(() => cluster.purge())
process.env['LD_PRELOAD'] = buildDiskFaults(cluster, t.testdir())
await cluster.create('--nodes=2')
delete process.env['LD_PRELOAD']
const matrix = new FailureMatrix(cluster)
t.teardown(() => matrix.close())
await matrix.probe.start()

async function kubectl(command: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.run('kubectl', [
    ...command.split(' '),
    '--request-timeout=5s',
  ])
  if (code !== 0) throw new Error(stderr)
  return stdout
}

let replicas = 1
await kubectl('create deployment web --image=skedia.local/web:1')

/** Each kubectl needs a new connection, which can fail where the probe's old ones work. */
async function scale(): Promise<void> {
  replicas = (replicas % 3) + 1
  await cluster.waitFor('kubectl to scale', 3 * boundMs, () =>
    kubectl(`scale deployment web --replicas=${replicas}`),
  )
  await cluster.waitFor(
    'its pods',
    3 * boundMs,
    async () => (await kubectl('get deployment web -o jsonpath={.status.replicas}')) === `${replicas}`,
  )
}

for (const cell of [...cells, ...longCells]) {
  const isLong = longCells.includes(cell)
  void t.test(
    `${titleOf(cell)}${isLong ? ' for two minutes' : ''}`,
    { timeout: testTimeoutMs },
    async (t) => {
      const { gaps, violations } = await matrix.run(cell, {
        holdMs: isLong ? 120_000 : 3000,
        boundMs,
        during: scale,
      })
      t.same(violations, [], gaps.map(({ kind, gapMs }) => `${kind} ${Math.round(gapMs)} ms`).join(', '))
      t.equal(matrix.probe.lostWrites, 0, 'no acknowledged write is lost')
    },
  )
}

void t.test(
  'status names a process that is out of descriptors, and its advice helps',
  { timeout: testTimeoutMs },
  async (t) => {
    const find = async () =>
      (await matrix.control.status()).problems.find(({ code }) => code === 'descriptors-exhausted')
    const during = async () => {
      const problem = await find()
      t.match(problem, { message: /^a1 / })
      for (const { command } of problem?.fixes ?? [])
        await cluster.run(process.execPath, ['bin/skedia.js', ...command.split(' ').slice(1)])
      t.equal(await find(), undefined)
    }
    t.same(
      (await matrix.run({ target: 'a1', fault: 'no descriptors' }, { holdMs: 0, boundMs, during }))
        .violations,
      [],
    )
  },
)
