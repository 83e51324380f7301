/** The cost of each failure: the longest gap in any of the four kinds of progress. */
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { FaultEffect } from '../../lib/faults/fault.ts'
import { httpProbeClient } from '../../lib/faults/progress/probe-client.ts'
import { ProgressProbe } from '../../lib/faults/progress/progress-probe.ts'
import { progressKinds } from '../../lib/faults/progress/progress-record.ts'
import { processNumberOf } from '../../cluster/definition/cluster-file.ts'
import { clusterIdentity } from '../../cluster/state/pki/identities.ts'
import { defined } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { E2eCluster } from '../e2e/cluster.ts'
import { FailureTrials } from '../e2e/failures/trials.ts'
import { E2eLan, type E2eMachine } from '../e2e/machines.ts'
import {
  progressBoundMs,
  type ProgressVerdict,
  watchProgress,
} from '../../lib/faults/progress/progress-oracle.ts'
import { end, requirePrograms, startChild, pollUntil } from '../../harness/real/children.ts'
import { upstreamLeaderFlags } from '../processes/upstream-plane.ts'
import { BenchWorkload } from './cluster/workload.ts'
import { withCleanup, withCluster } from './driver.ts'
import { median } from './statistics.ts'

export interface FailureBenchOptions {
  readonly rounds: number
  /** A regular expression for the titles of rows. */
  readonly only: string
  /** The directory of kube-scheduler and kube-controller-manager. */
  readonly upstream?: string
  /** Fake nodes. */
  readonly nodes: number
  readonly pods: number
  readonly port: number
}

const leaders = ['scheduler', 'controller-manager'] as const
const limits = { holdMs: 2000, boundMs: 2 * progressBoundMs }
/** Longer than a Lease. */
const outageMs = 20_000
const deployTimeoutMs = 3_600_000
const machineTitle = 'joined machine: lost'
const machineFaults = [
  { action: 'power-off', undo: 'start' },
  { action: 'pause', undo: 'resume' },
  { action: 'cut', undo: 'heal' },
] as const
/**
 * Each row hits the machine that holds both Leases. `role` is the Raft role of that machine's store member.
 */
const localMachineRows = machineFaults.flatMap((fault) => [
  { ...fault, title: `local machine: ${fault.action}`, role: 'leader' } as const,
  { ...fault, title: `local machine, follower: ${fault.action}`, role: 'follower' } as const,
])

const effects: readonly FaultEffect[] = [
  { kind: 'kill' },
  { kind: 'pause' },
  { kind: 'isolate', direction: 'both' },
]
const hungDisk: FaultEffect = { kind: 'hung-disk' }

/** Clients move away from a process that has failed, so the rounds alternate between the `targets`. */
const rows = [
  { title: 'store leader', targets: ['leader'], effects: [...effects, hungDisk] },
  { title: 'store follower', targets: ['follower', 'other-follower'], effects: [hungDisk] },
  { title: 'apiserver', targets: ['a1', 'a2'], effects },
  ...leaders.map((title) => ({ title, targets: [title], effects })),
  { title: 'supervisor', targets: ['supervisor'], effects: effects.slice(0, 2) },
]

export async function benchFailures(options: FailureBenchOptions): Promise<void> {
  const { upstream, port } = options
  if (upstream) requirePrograms(...leaders.map((kind) => `${upstream}/kube-${kind}`))
  print(`median of ${options.rounds}, in seconds`, ['longest', ...progressKinds, 'worst'])
  await withCluster(port + 20, (cluster) => benchProcesses(cluster, options))
  if (localMachineRows.some(({ title }) => title.match(options.only)))
    await withCluster(port + 20, (cluster) => benchLocalMachines(cluster, options))
  if (!machineTitle.match(options.only)) return
  if (process.getuid?.() !== 0) return print(machineTitle, ['needs root'])
  const lan = new E2eLan()
  await withCleanup(
    () => benchMachines(lan, options),
    () => lan.close(),
  )
}

async function benchLocalMachines(cluster: E2eCluster, options: FailureBenchOptions): Promise<void> {
  await cluster.create('--machines=3', '--timeout=300')
  const trials = new FailureTrials(cluster)
  const { control, probe } = trials
  try {
    await probe.start()
    for (const { title, action, undo, role } of localMachineRows)
      await measure(title, options, async () => {
        await trials.untilWhole()
        const number = await gatherLeaders(cluster, role, (command, name) => control.act(command, name))
        await untilWarm(cluster, trials)
        await settle()
        await requireLeaders(cluster, number, role)
        const sinceMs = cluster.platform.clock.monotonicMs()
        await control.act(action, `n${number}`)
        const verdict = await observe(cluster, probe, sinceMs)
        await control.act(undo, `n${number}`)
        return verdict
      })
    await trials.untilWhole()
    print('acknowledged writes lost', [`${probe.lostWrites}`])
    if (probe.lostWrites > 0) process.exitCode = 1
  } finally {
    await trials.close()
  }
}

/** Moves both Leases to the machine of a store member with this role, and returns its number. */
async function gatherLeaders(
  cluster: E2eCluster,
  role: 'leader' | 'follower',
  act: (command: 'kill' | 'start', process: string) => Promise<unknown>,
): Promise<number> {
  const { leader, processes } = await cluster.status()
  const leaderNumber = processNumberOf(defined(leader ?? undefined, "the store's leader"))
  const number = role === 'leader' ? leaderNumber : 1 + (leaderNumber % 3)
  const misplaced = processes.filter(({ name, leading }) => leading && processNumberOf(name) !== number)
  const rivals = processes.filter(
    ({ name }) => processNumberOf(name) !== number && misplaced.some((one) => one.name[0] === name[0]),
  )
  for (const { name } of rivals) await act('kill', name)
  await cluster.waitFor('its replicas to lead', limits.boundMs, () =>
    requireLeaders(cluster, number, role).then(() => true),
  )
  for (const { name } of rivals) await act('start', name)
  return number
}

/** @throws Error unless this machine has both Leases, and its store member has this role */
async function requireLeaders(
  cluster: E2eCluster,
  number: number,
  role: 'leader' | 'follower',
): Promise<void> {
  const { leader, processes } = await cluster.status()
  const holders = processes
    .filter(({ leading }) => leading)
    .map(({ name }) => name)
    .join(' ')
  if (holders !== `c${number} s${number}` || (leader === `m${number}`) !== (role === 'leader'))
    throw new Error(
      `the leaders are ${leader} ${holders}, but n${number} should have both Leases and a ${role}`,
    )
}

async function benchMachines(lan: E2eLan, options: FailureBenchOptions): Promise<void> {
  const machines = [await lan.addMachine(), await lan.addMachine(), await lan.addMachine()] as const
  const [first, ...others] = machines
  await first.up('--advertise-address', first.address)
  for (const machine of others) await machine.join(first, 'control-plane')
  await measure(machineTitle, options, () => loseMachine(machines))
}

async function benchProcesses(cluster: E2eCluster, options: FailureBenchOptions): Promise<void> {
  await cluster.create('--runtime=fake', `--fake-nodes=${options.nodes}`, '--timeout=300')
  const trials = new FailureTrials(cluster)
  try {
    await trials.probe.start()
    await trials.untilWhole()
    await measure('no fault', options, () => observe(cluster, trials.probe))
    for (const { title, targets, effects } of rows)
      for (const effect of effects)
        await measure(`${title}: ${effect.kind}`, options, async (round) => {
          await untilWarm(cluster, trials)
          return trials.run([{ ...effect, target: `${targets[round % targets.length]}` }], limits)
        })
    await benchSequences(cluster, trials, options)
    if (options.pods > 0) await benchWithPods(cluster, trials, options)
    for (const kind of options.upstream ? leaders : []) await benchUpstream(cluster, trials, kind, options)
  } finally {
    await trials.close()
  }
}

async function benchSequences(
  cluster: E2eCluster,
  trials: FailureTrials,
  options: FailureBenchOptions,
): Promise<void> {
  const kill = (...targets: readonly string[]) => targets.map((target) => ({ kind: 'kill', target }) as const)
  await measure('store leader: kill after a restart', options, () =>
    trials.run(kill('leader'), { ...limits, after: kill('follower') }),
  )
  await measure('apiserver: kill after a restart', options, (round) =>
    trials.run(kill(`a${1 + (round % 2)}`), { ...limits, after: kill(`a${2 - (round % 2)}`) }),
  )
  for (const kind of ['kill', 'pause'] as const)
    await measure(`quorum: returns after a ${kind}`, options, async (round) => {
      await trials.untilWhole()
      // Each round's outage has a different length, so that it ends at a different point of an attempt to
      // acquire a Lease.
      const quorum = ['leader', 'follower'].map((target) => ({ kind, target }))
      await trials.inflict(quorum, outageMs + 1500 * round)
      return observe(cluster, trials.probe)
    })
}

async function benchWithPods(
  cluster: E2eCluster,
  trials: FailureTrials,
  options: FailureBenchOptions,
): Promise<void> {
  const workload = new BenchWorkload(cluster)
  await workload.deploy(options.pods)
  await pollUntil('all pods are ready', async () => (await workload.readyPods()) === options.pods, {
    timeoutMs: deployTimeoutMs,
    everyMs: 2000,
  })
  for (const target of leaders)
    await measure(`${target}: kill with pods`, options, async () => {
      await untilWarm(cluster, trials)
      return trials.run([{ kind: 'kill', target }], limits)
    })
}

/** A replica that has just restarted has yet to fill its caches. */
async function untilWarm(cluster: E2eCluster, trials: FailureTrials): Promise<void> {
  await trials.untilWhole()
  const { processes } = await trials.control.status()
  for (const { name } of processes.filter(({ name, leading }) => /^[cs]\d/.test(name) && !leading))
    await pollUntil(`${name} has warm caches`, () => {
      const log = readFileSync(`${cluster.dir}/logs/${name}.log`, 'utf8')
      return log.lastIndexOf('warm caches') > log.lastIndexOf('became leader')
    })
}

/** Two replicas of Kubernetes' own program, with its default timings, take the place of Skedia's. */
async function benchUpstream(
  cluster: E2eCluster,
  trials: FailureTrials,
  kind: string,
  options: FailureBenchOptions,
): Promise<void> {
  const faults = (
    [
      [`kube-${kind}: kill`, 'SIGKILL'],
      [`kube-${kind}: pause`, 'SIGSTOP'],
    ] as const
  ).filter(([title]) => title.match(options.only))
  if (faults.length === 0) return
  const own = [1, 2].map((number) => `${kind[0]}${number}`)
  const args = [`--kubeconfig=${cluster.kubeconfig}`, ...upstreamLeaderFlags]
  let count = 0
  const startReplica = async () => {
    count += 1
    const name = `${kind}-${count}`
    const directory = `${cluster.dir}/upstream`
    const child = startChild({ path: `${options.upstream}/kube-${kind}`, args, name, directory })
    await pollUntil(`kube-${kind} is a candidate`, () =>
      /attempting to acquire/i.test(readFileSync(`${directory}/${name}.log`, 'utf8')),
    )
    return child
  }
  for (const name of own) await trials.control.act('kill', name)
  let leader = await startReplica()
  for (const [title, signal] of faults)
    await measure(title, options, async () => {
      await trials.untilWorking()
      const standby = await startReplica()
      leader.kill(signal)
      const verdict = await observe(cluster, trials.probe)
      await end(leader)
      leader = standby
      return verdict
    })
  await end(leader)
  for (const name of own) await trials.control.act('start', name)
}

/** Disconnects the machine with all three leaders. */
async function loseMachine(machines: readonly [E2eMachine, ...E2eMachine[]]): Promise<ProgressVerdict> {
  const [first] = machines
  const untilWhole = () =>
    first.waitFor('all machines', limits.boundMs, async () => {
      const { toleratesLosing, processes } = await first.status()
      return toleratesLosing === 1 && processes.every(({ ready }) => ready)
    })
  await untilWhole()
  const number = await gatherLeaders(first, 'leader', (command, name) =>
    first.mustSkedia(command, name, ...(command === 'kill' ? ['--no-measure'] : [])),
  )
  const lost = defined(machines[number - 1], "the leader's machine")
  await untilWhole()
  const survivor = defined(
    machines.find((machine) => machine !== lost),
    'another machine',
  )
  const { platform, endpoint: url, dir } = survivor
  const tls = clusterIdentity(platform.files, dir, 'admin')
  const probe = new ProgressProbe(platform, {
    connect: () => httpProbeClient(platform.network, url, tls),
    connections: 1,
  })
  try {
    await probe.start()
    await probe.requireProgress(limits.boundMs)
    await settle()
    await requireLeaders(lost, number, 'leader')
    lost.setConnected(false)
    return await observe(survivor, probe)
  } finally {
    lost.setConnected(true)
    await probe.close()
  }
}

function observe(cluster: E2eCluster, probe: ProgressProbe, sinceMs?: number): Promise<ProgressVerdict> {
  const { clock } = cluster.platform
  return watchProgress({
    ...limits,
    clock,
    probe,
    sinceMs: sinceMs ?? clock.monotonicMs(),
    status: () => cluster.status(),
  })
}

/** Lets restarted processes finish their start, and puts the fault at a random point between two pings. */
function settle(): Promise<void> {
  return delay(limits.holdMs + (performance.now() % 1) * 1000)
}

async function measure(
  title: string,
  { rounds, only }: FailureBenchOptions,
  run: (round: number) => Promise<ProgressVerdict>,
): Promise<void> {
  if (!title.match(only)) return
  const results: (readonly number[])[] = []
  for (let round = 0; round < rounds; round += 1) {
    await settle()
    results.push((await run(round)).gaps.map(({ gapMs }) => gapMs))
  }
  const longest = results.map((gaps) => Math.max(...gaps))
  const byKind = progressKinds.map((_, at) => median(results.map((gaps) => gaps[at]).filter(isDefined)))
  print(
    title,
    [median(longest), ...byKind, Math.max(...longest)].map((ms) =>
      ms > limits.boundMs ? 'no end' : (ms / 1000).toFixed(2),
    ),
  )
}

function print(title: string, cells: readonly string[]): void {
  process.stdout.write(`${title.padEnd(38)}${cells.map((cell) => cell.padStart(9)).join('')}\n`)
}
