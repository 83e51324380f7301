/**
 * A cluster whose processes get less than 1 % of a core each is slow, but stays available. Needs two
 * otherwise idle cores: the cluster and the loops together have the weight of one other session.
 */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import t from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, parseJsonOutput, testTimeoutMs } from './cluster.ts'
import { describeWrites, endure, enduranceMs } from './endurance.ts'

const busyLoops = 120
const timeout = enduranceMs + testTimeoutMs
/** The root of the CPU controller, under cgroup v1 or v2. */
const root = existsSync('/sys/fs/cgroup/cpu/cgroup.procs') ? '/sys/fs/cgroup/cpu' : '/sys/fs/cgroup'

t.setTimeout(timeout)

/**
 * Puts the processes on one CPU with the busy loops, until the returned function is called. A cgroup gives
 * them equal weights; the kernel would otherwise divide the CPU between sessions.
 */
function starve(pids: readonly number[]): () => Promise<void> {
  const group = `${root}/skedia-starved-${process.pid}`
  const cpus = /Cpus_allowed_list:\s*(\S+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] ?? '0'
  const place = (pid: number | string | undefined, cgroup: string, list: string): void => {
    writeFileSync(`${cgroup}/cgroup.procs`, `${pid}`)
    execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', list, `${pid}`])
  }
  mkdirSync(group)
  const loops = Array.from({ length: busyLoops }, () => {
    // A loop waits until it has been placed, and ends by itself if this test is killed.
    const loop = spawn('sh', ['-c', 'read go; while kill -0 $PPID; do :; done'])
    place(loop.pid, group, `${Number.parseInt(cpus, 10)}`)
    return loop
  })
  for (const pid of pids) place(pid, group, `${Number.parseInt(cpus, 10)}`)
  for (const loop of loops) loop.stdin.end('\n')
  return async () => {
    await Promise.all(loops.map((loop) => loop.kill('SIGKILL') && once(loop, 'exit')))
    for (const pid of readFileSync(`${group}/cgroup.procs`, 'utf8').match(/\d+/g) ?? [])
      place(pid, root, cpus)
    rmdirSync(group)
  }
}

/** Whether the processes together use less than a fifth of a core for five seconds. */
async function isIdle({ platform }: E2eCluster, pids: readonly number[]): Promise<boolean> {
  const usedNs = (pid: number) => Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10)
  const usedMs = () => pids.reduce((sum, pid) => sum + usedNs(pid) / 1e6, 0)
  const beforeMs = usedMs()
  await sleep(platform.clock, 5000)
  return usedMs() - beforeMs < 1000
}

void t.test('with 120 busy loops on its CPU, writes succeed and leaders stay', { timeout }, async (t) => {
  if (process.getuid?.() !== 0) return skip(t, 'needs root')
  if (availableParallelism() < 2) return skip(t, 'needs two cores')
  const cluster = new E2eCluster('starved', 24_700)
  t.teardown(() => cluster.purge())
  await cluster.create('--runtime', 'fake')
  const read = (name: string) => readFileSync(`${cluster.dir}/run/${name}.json`, 'utf8')
  const processes = [
    parseJsonOutput<{ pid: number }>(read('supervisor')),
    ...parseJsonOutput<{ pid: number }[]>(read('processes')),
  ]
  const pids = processes.map(({ pid }) => pid)
  await cluster.waitFor('the cluster to be idle', 120_000, () => isIdle(cluster, pids))
  t.teardown(starve(pids))
  const outcome = await endure([cluster], [cluster, cluster])
  t.comment(describeWrites(outcome))
  t.same(outcome.failures, [])
  t.ok(outcome.elections <= 1, 'at most one election after the first minute')
  t.equal(outcome.leaseMoves, 0)
  t.equal(outcome.missedRenewals, 0)
  const problems = JSON.stringify((await cluster.status()).problems)
  t.match(problems, /cpu-shortage/)
  t.notMatch(problems, /no-quorum|recover/)
})
