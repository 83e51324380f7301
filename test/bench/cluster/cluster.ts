/**
 * `npm run bench -- cluster`: the same fake nodes and Deployments on a cluster started by `skedia up`, and
 * then on Kubernetes' own control plane.
 */
import type { ChildProcess } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { mallocEnvironment } from '../../../cluster/definition/memory-settings.ts'
import type { E2eCluster } from '../../e2e/cluster.ts'
import { cpuMicroseconds, end, pidOf, startChild, pollUntil } from '../../../harness/real/children.ts'
import { requireUpstreamPrograms, UpstreamPlane } from '../../processes/upstream-plane.ts'
import { withCluster } from '../driver.ts'
import { memoryOf } from '../memory.ts'
import { percentile } from '../statistics.ts'
import { killEachComponent } from './large-cluster-faults.ts'
import { BenchWorkload } from './workload.ts'

export interface ClusterBenchOptions {
  /** 0: the default cluster, with its one real node. */
  readonly nodes: number
  readonly pods: number
  readonly idleSeconds: number
  readonly timeoutSeconds: number
  readonly upstream?: string
  readonly faults?: true
  readonly port: number
}

type Pids = ReadonlyMap<string, number>

/** A poll lists all Deployments, so a large cluster is polled less often. */
const pollMsOf = (pods: number): number => Math.max(2_000, pods / 15)
const startSecondsMax = 300
/**
 * Skedia's apiserver lets the fake nodes' certificate impersonate each of those nodes. kube-apiserver needs
 * this ABAC policy to allow the same.
 */
const fakeNodesPolicy = {
  apiVersion: 'abac.authorization.kubernetes.io/v1beta1',
  kind: 'Policy',
  spec: { group: 'system:simulated-nodes', apiGroup: '*', resource: '*', namespace: '*' },
}
const groups = {
  store: /^m\d/,
  apiservers: /^a\d/,
  controllers: /^c\d/,
  schedulers: /^s\d/,
  'fake nodes': /^fake/,
}

export async function benchCluster(options: ClusterBenchOptions): Promise<void> {
  checkOptions(options)
  const { nodes, upstream } = options
  const shape = nodes === 0 ? [] : ['--runtime=fake', '--nodes=0', `--fake-nodes=${nodes}`]
  await withCluster(options.port + 20, async (cluster) => {
    const { readyMs } = await cluster.create(...shape, `--timeout=${startSecondsMax}`)
    process.stdout.write('Skedia\n')
    report('start to Ready', `${(readyMs / 1000).toFixed(1)} s`)
    const pids = cluster.pids()
    await measure(new BenchWorkload(cluster), pids, options)
    if (options.faults) await injectFaults(cluster, options)
    if (upstream === undefined) return
    const fakeNodesCommand = readFileSync(`/proc/${pids.get('fake')}/cmdline`, 'utf8')
      .split('\0')
      .slice(0, -1)
    await cluster.mustSkedia('down')
    await measureUpstream(cluster, fakeNodesCommand, options)
  })
}

function checkOptions({ upstream, nodes }: ClusterBenchOptions): void {
  if (upstream === undefined) return
  if (nodes === 0) throw new Error('--upstream needs fake nodes: set --nodes to 1 or more')
  requireUpstreamPrograms(`${upstream}/kube-apiserver`)
}

/**
 * Measures Kubernetes' control plane. It takes over the CA and the ports of the stopped cluster, so the fake
 * nodes run with the same command.
 */
async function measureUpstream(
  cluster: E2eCluster,
  [path = '', ...args]: readonly string[],
  options: ClusterBenchOptions,
): Promise<void> {
  const { dir, platform } = cluster
  const servers = args.flatMap((arg) => /^--master=(.*)/.exec(arg)?.[1]?.split(',') ?? [])
  const read = (name: string): string => readFileSync(`${dir}/pki/${name}`, 'utf8')
  writeFileSync(`${dir}/policy.jsonl`, JSON.stringify(fakeNodesPolicy))
  const plane = new UpstreamPlane(platform, {
    binary: `${options.upstream}/kube-apiserver`,
    dir: `${dir}/upstream`,
    ports: servers.map((server) => Number(new URL(server).port)),
    etcdPort: options.port + 1,
    members: 3,
    keys: {
      authority: { certificate: read('ca.crt'), privateKey: read('ca.key') },
      tokenKey: read('sa.key'),
    },
    flags: [
      '--authorization-mode=Node,RBAC,ABAC',
      `--authorization-policy-file=${dir}/policy.jsonl`,
      '--enable-admission-plugins=ServiceAccount,NodeRestriction',
    ],
  })
  const workload = new BenchWorkload(cluster, servers[0])
  const startMs = performance.now()
  const timeoutMs = startSecondsMax * 1000
  let fake: ChildProcess | undefined
  try {
    await plane.startAll(timeoutMs)
    fake = startChild({ path, args, env: mallocEnvironment('supervised'), name: 'fake', directory: dir })
    const areReady = async (): Promise<boolean> =>
      (await workload.nodesReadySince(Infinity)) === options.nodes
    await pollUntil('the fake nodes are Ready', areReady, { timeoutMs, everyMs: 1_000 })
    process.stdout.write('\nKubernetes\n')
    report('start to Ready', secondsSince(startMs))
    await measure(workload, new Map([...plane.pids(), ['fake', pidOf(fake)]]), options)
  } finally {
    if (fake) await end(fake)
    await plane.close()
  }
}

async function measure(workload: BenchWorkload, pids: Pids, options: ClusterBenchOptions): Promise<void> {
  const { pods, idleSeconds } = options
  const sinceMs = Date.now()
  let idleCores = 0
  if (idleSeconds > 0) {
    await delay(idleSeconds * 1000) // lets the work of the start finish
    const idleCpu = cpuMeter(pids)
    await delay(idleSeconds * 1000)
    const percents = idleCpu(idleSeconds * 10_000)
    idleCores = sumOf(percents, /./) / 100
    report('idle CPU', breakdown(percents, '% of a core'))
    report('idle memory', memory(pids))
  }
  if (pods === 0) return
  const cpu = cpuMeter(pids)
  const startMs = performance.now()
  await workload.deploy(pods)
  let ready = 0
  let slowestMs = 0
  while (ready < pods && performance.now() - startMs < options.timeoutSeconds * 1000) {
    await delay(pollMsOf(pods))
    slowestMs = Math.max(slowestMs, await workload.responseMs().catch(() => Infinity))
    ready = await workload.readyPods().catch(() => ready)
  }
  const heartbeatsMs = idleCores * (performance.now() - startMs)
  report('pods ready', `${ready} of ${pods} after ${secondsSince(startMs)}`)
  report('slowest new connection', slowestMs === Infinity ? 'failed' : `${Math.round(slowestMs)} ms`)
  const exited = [...pids].filter(([, pid]) => !existsSync(`/proc/${pid}`)).map(([name]) => name)
  if (exited.length > 0) {
    report('processes that exited', exited.join(', '))
  } else {
    if (ready > 0) reportCpuPerPod(cpu(ready * 1000), heartbeatsMs / ready)
    report('memory', memory(pids))
  }
  if (idleSeconds > 0) await reportLatencies(workload, idleSeconds)
  await reportHealth(workload, sinceMs)
}

function reportCpuPerPod(byProcess: ReadonlyMap<string, number>, idleShareMs: number): void {
  report('CPU per ready pod', breakdown(byProcess, 'ms'))
  if (idleShareMs > 0) report('  without idle CPU', `${(sumOf(byProcess, /./) - idleShareMs).toFixed(1)} ms`)
}

async function reportLatencies(workload: BenchWorkload, seconds: number): Promise<void> {
  const samples = await workload.latenciesMs(seconds * 1000)
  const parts = Object.entries(samples).map(
    ([verb, all]) => `${verb} ${Math.round(percentile(all, 0.99))} ms`,
  )
  report('p99 with all pods', `${parts.join(', ')} (${samples.create.length} requests each)`)
}

async function injectFaults(cluster: E2eCluster, { pods }: ClusterBenchOptions): Promise<void> {
  const sinceMs = Date.now()
  const hasSurvived = await killEachComponent(cluster, report)
  const workload = new BenchWorkload(cluster)
  await reportHealth(workload, sinceMs)
  const intact = await workload.podsIntactSince(sinceMs)
  report('pods still running', `${intact} of ${pods}`)
  if (!hasSurvived || intact !== pods) process.exitCode = 1
}

async function reportHealth(workload: BenchWorkload, sinceMs: number): Promise<void> {
  report('nodes Ready throughout', `${await workload.nodesReadySince(sinceMs)}`)
  report('leader Lease changes', `${(await workload.leaderLeases()).transitions}`)
}

/** The result gives each process's CPU time since this call, in units of `unitUs`. */
function cpuMeter(pids: Pids): (unitUs: number) => ReadonlyMap<string, number> {
  const before = [...pids].map(([name, pid]) => ({ name, pid, usedUs: cpuMicroseconds(pid) }))
  return (unitUs) =>
    new Map(before.map(({ name, pid, usedUs }) => [name, (cpuMicroseconds(pid) - usedUs) / unitUs]))
}

function memory(pids: Pids): string {
  return breakdown(new Map([...pids].map(([name, pid]) => [name, memoryOf(pid).pssMb])), 'MB')
}

function breakdown(byProcess: ReadonlyMap<string, number>, unit: string): string {
  const total = (pattern: RegExp): number => Number(sumOf(byProcess, pattern).toPrecision(3))
  const parts = Object.entries(groups).map(([group, pattern]) => `${group} ${total(pattern)}`)
  return `${total(/./)} ${unit} (${parts.join(', ')})`
}

function sumOf(byProcess: ReadonlyMap<string, number>, names: RegExp): number {
  return [...byProcess].reduce((sum, [name, value]) => sum + (names.test(name) ? value : 0), 0)
}

function secondsSince(startMs: number): string {
  return `${((performance.now() - startMs) / 1000).toFixed(1)} s`
}

function report(label: string, value: string): void {
  process.stdout.write(`  ${label.padEnd(24)}${value}\n`)
}
