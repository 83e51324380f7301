/** Every process against every single failure, while kubectl keeps scaling a Deployment. */
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { describeUntimed } from '../../../lib/faults/fault.ts'
import { type CombinedFailure, singleFailures } from '../../../lib/faults/matrix.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from '../cluster.ts'
import { hasKubectl } from '../user.ts'
import { FailureTrials } from './trials.ts'
import { buildDiskFaults } from './outside-target.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')
for (const program of ['cc', 'prlimit'])
  if (spawnSync(program, ['--version']).error) skipFile(t, `needs ${program}`)

/** Only the simulation can make a sync fail. */
const failures = singleFailures.filter((failure) => failure.every(({ kind }) => kind !== 'disk-error'))
/** These failures are held for longer than every Lease duration and the grace period of a node. */
const longFailures: readonly CombinedFailure[] = [
  [{ kind: 'hung-disk', target: 'follower' }],
  [{ kind: 'pause', target: 'a1' }],
]
/**
 * The longest gap allowed, which is less than a Lease duration. `npm run bench -- failures` measures the
 * actual gaps.
 */
const boundMs = 10_000

const cluster = new E2eCluster('matrix', 15_800)
t.setTimeout(20 * testTimeoutMs)
t.teardown(() => cluster.purge())
process.env['LD_PRELOAD'] = buildDiskFaults(cluster, t.testdir())
await cluster.create('--nodes=2')
delete process.env['LD_PRELOAD']
const trials = new FailureTrials(cluster)
t.teardown(() => trials.close())
await trials.probe.start()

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

for (const failure of [...failures, ...longFailures]) {
  const isLong = longFailures.includes(failure)
  void t.test(
    `${failure.map(describeUntimed).join(', ')}${isLong ? ' for two minutes' : ''}`,
    { timeout: testTimeoutMs },
    async (t) => {
      const { gaps, violations } = await trials.run(failure, {
        holdMs: isLong ? 120_000 : 3000,
        boundMs,
        during: scale,
      })
      t.same(violations, [], gaps.map(({ kind, gapMs }) => `${kind} ${Math.round(gapMs)} ms`).join(', '))
      t.equal(trials.probe.lostWrites, 0, 'no acknowledged write is lost')
    },
  )
}

void t.test(
  'status names a process that is out of descriptors, and its advice helps',
  { timeout: testTimeoutMs },
  async (t) => {
    const find = async () =>
      (await trials.control.status()).problems.find(({ code }) => code === 'descriptors-exhausted')
    const during = async () => {
      const problem = await find()
      t.match(problem, { message: /^a1 / })
      for (const { command } of problem?.fixes ?? [])
        await cluster.run(process.execPath, ['bin/skedia.js', ...command.split(' ').slice(1)])
      t.equal(await find(), undefined)
    }
    t.same(
      (await trials.run([{ kind: 'no-descriptors', target: 'a1' }], { holdMs: 0, boundMs, during }))
        .violations,
      [],
    )
  },
)
