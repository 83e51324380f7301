/**
 * `npm run profile -- --scenario put`: a cluster of three under a workload that ends by itself, each member
 * under `node --cpu-prof` (or a clinic tool), and what was found as text and as a page: the top functions of
 * leader, follower and client, the garbage collector's share, event-loop delay and fsyncs per request.
 */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { tmpdir } from 'node:os'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { pathToFileURL } from 'node:url'
import type { LoadResult } from '../store/closed-loop.ts'
import { fill, type LoadKind, listedKey, listedKeys, loadSubject } from '../store/scenarios.ts'
import { SkediaCluster } from '../store/skedia-cluster.ts'
import type { MemberProcess } from '../store/subject.ts'
import { type CpuProfile, type ProfileSummary, readNewestProfile, summarize } from './cpu-profile.ts'
import { describeLongest, isLong, readDelays } from './delays.ts'
import { flamePage } from './flame-page.ts'

export const profileTools = ['cpu-prof', 'doctor', 'flame', 'heapprofiler', 'bubbleprof'] as const
export type ProfileTool = (typeof profileTools)[number]

export const profileScenarios = [
  'put',
  'txn',
  'get',
  'serializable-get',
  'list-500',
  'list-1',
  'watch',
] as const

const probe = `--import=${new URL('./delay-probe.js', import.meta.url).href}`

export interface ProfileOptions {
  readonly scenario: LoadKind
  readonly clients: number
  readonly seconds: number
  readonly tool: ProfileTool
  readonly isGrpc: boolean
  readonly isTls: boolean
  readonly top: number
  readonly basePort: number
  readonly bin: string
  /** Where profiles stay. */
  readonly directory: string
}

/** Runs the workload and prints what was found. */
export async function profile(options: ProfileOptions): Promise<void> {
  const { directory, tool, scenario, clients, seconds } = options
  mkdirSync(directory, { recursive: true })
  process.env['SKEDIA_PROBE_DIR'] = directory
  const cluster = new SkediaCluster({
    ...options,
    directory: `${tmpdir()}/skedia-profile-${process.pid}`,
    ...(tool === 'cpu-prof'
      ? { nodeFlags: (name) => [probe, '--cpu-prof', `--cpu-prof-dir=${directory}/${name}`] }
      : { runner: (name) => clinic(tool, `${directory}/${name}`) }),
  })
  try {
    await cluster.open()
    const subject = options.isGrpc ? cluster.grpc() : cluster.native()
    if (scenario.includes('list') || scenario.includes('get')) await fill(subject, listedKey, listedKeys)
    const leader = await cluster.leader()
    const fsyncsBefore = await fsyncs(cluster, leader)
    const { result, client } = await profiledLoad(() => loadSubject(subject, scenario, { clients, seconds }))
    const fsyncCount = (await fsyncs(cluster, leader)) - fsyncsBefore
    // Members write their profiles as they end.
    await cluster.stop()
    print(options, { result, client, fsyncCount, leader, members: cluster.members })
  } finally {
    await cluster.close()
  }
}

/** clinic collects in the foreground and ends with the process that it runs. */
function clinic(tool: ProfileTool, directory: string): readonly string[] {
  const path = new URL('../../../../tools/profiling/node_modules/.bin/clinic', import.meta.url).pathname
  if (!existsSync(path))
    throw new Error('clinic is not installed: npm install --prefix tools/profiling, then run this again')
  return [path, tool, '--open=false', `--dest=${directory}`, '--', process.execPath]
}

async function profiledLoad(load: () => Promise<LoadResult>): Promise<{
  readonly result: LoadResult
  readonly client: CpuProfile & { readonly delayP99Ms: number }
}> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.start')
  const delay = monitorEventLoopDelay({ resolution: 5 })
  delay.enable()
  const result = await load()
  delay.disable()
  const { profile: found } = await session.post('Profiler.stop')
  session.disconnect()
  const { nodes, samples = [], timeDeltas = [] } = found
  return {
    result,
    client: { nodes, samples, timeDeltas, delayP99Ms: delay.percentile(99) / 1e6 },
  }
}

/** fdatasyncs of the member's WAL since it started. */
async function fsyncs(cluster: SkediaCluster, member: MemberProcess): Promise<number> {
  const text = await cluster.metrics(member)
  return Number(/^etcd_disk_wal_fsync_duration_seconds_count (\S+)$/m.exec(text)?.[1] ?? 0)
}

interface Found {
  readonly result: LoadResult
  readonly client: CpuProfile & { readonly delayP99Ms: number }
  readonly fsyncCount: number
  readonly leader: MemberProcess
  readonly members: readonly MemberProcess[]
}

function print(options: ProfileOptions, found: Found): void {
  const { directory, top, tool } = options
  const figures = figuresOf(options, found)
  process.stdout.write(`${figures}\n`)
  if (tool === 'cpu-prof') {
    const members = found.members.flatMap(({ name }) => {
      const profile = existsSync(`${directory}/${name}`)
        ? readNewestProfile(`${directory}/${name}`)
        : undefined
      return profile
        ? { title: `${name === found.leader.name ? 'leader' : 'follower'} ${name}`, profile }
        : []
    })
    const processes = [...members, { title: 'client', profile: found.client }].map((one) => ({
      ...one,
      hottest: hottestOf(summarize(one.profile, top)),
    }))
    for (const { title, hottest } of processes) process.stdout.write(`\n${title}: ${hottest}\n`)
    writeFileSync(`${directory}/profile.html`, flamePage(figures, processes))
  }
  const pages = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.html'),
  )
  if (pages.length === 0) throw new Error(`clinic ${tool} has left no page in ${directory}`)
  process.stdout.write(
    `\n${pages.map((name) => `page: ${pathToFileURL(`${directory}/${name}`).href}\n`).join('')}`,
  )
}

function figuresOf(options: ProfileOptions, found: Found): string {
  const lines: string[] = []
  const say = (line: string) => lines.push(line)
  const { result, client, fsyncCount, leader, members } = found
  const { scenario, clients, seconds, directory, tool } = options
  const requests = result.perSecond * seconds
  say(`${scenario}, ${clients} clients: ${Math.round(result.perSecond)} per second while profiled`)
  say(
    `latency p50 ${result.p50Ms.toFixed(2)} ms, p99 ${result.p99Ms.toFixed(2)} ms, most ${result.maxMs.toFixed(1)} ms`,
  )
  say(
    `fsyncs of the leader per request: ${(fsyncCount / Math.max(1, requests)).toFixed(4)} (warm-up counted)`,
  )
  for (const [name, us] of Object.entries(result.cpuUs))
    say(`${name}: ${us.toFixed(1)} µs of CPU per request`)
  for (const { name, pid } of members) {
    if (tool !== 'cpu-prof') continue
    const role = name === leader.name ? 'leader' : 'follower'
    const { p50Ms, p99Ms, maxMs, stalls } = readDelays(directory, { name, pid })
    const numbers = [p50Ms, p99Ms, maxMs].map((ms) => ms.toFixed(1))
    say(`${role} ${name}: event-loop delay p50 ${numbers[0]} ms, p99 ${numbers[1]} ms, most ${numbers[2]} ms`)
    for (const stall of describeLongest(stalls.filter(isLong), 3)) say(`  stalled for ${stall}`)
  }
  say(`client: event-loop delay p99 ${client.delayP99Ms.toFixed(1)} ms`)
  return lines.join('\n')
}

function hottestOf({ busyMs, idleMs, gcShare, top }: ProfileSummary): string {
  const busy = Math.round((100 * busyMs) / (busyMs + idleMs))
  return [
    `busy ${Math.round(busyMs)} ms (${busy} %), garbage collector ${(100 * gcShare).toFixed(1)} %`,
    ...top.map(({ name, share }) => `  ${(100 * share).toFixed(1).padStart(5)} %  ${name}`),
  ].join('\n')
}
