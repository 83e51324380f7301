/**
 * `npm run profile`: profiles three store members under a benchmark scenario. A clinic tool reports on the
 * leader. The default, `node --cpu-prof`, covers every member and the client.
 */
import { existsSync, mkdirSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { tmpdir } from 'node:os'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { pathToFileURL } from 'node:url'
import type { LoadResult } from '../store/closed-loop.ts'
import { fill, type LoadKind, listedKey, listedKeys, loadSubject } from '../store/scenarios.ts'
import { SkediaCluster } from '../store/skedia-cluster.ts'
import type { MemberProcess } from '../store/subject.ts'
import {
  type CpuProfile,
  hottestOf,
  readNewestProfile,
  summarize,
} from '../../../platform/node/profiling/cpu-profile.ts'
import { describeLongest, isLong, readDelays } from './delays.ts'
import { installClinic, writeClinicReport } from '../../../platform/node/profiling/clinic.ts'
import { clinicTools } from '../../../platform/node/profiling/recorder.ts'

export const profileTools = ['cpu-prof', ...clinicTools] as const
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
  readonly grpc?: true
  readonly tls: boolean
  readonly top: number
  readonly port: number
  /** Output directory. */
  readonly dir: string
}

/** Runs the workload and prints the results. */
export async function profile(options: ProfileOptions): Promise<void> {
  const { dir, tool, scenario, clients, seconds } = options
  if (tool !== 'cpu-prof') await installClinic(tool, console.error)
  console.error(`starting three members, then running ${scenario} for ${seconds} s`)
  mkdirSync(dir, { recursive: true })
  process.env['SKEDIA_PROBE_DIR'] = dir
  const cluster = new SkediaCluster({
    basePort: options.port,
    isTls: options.tls,
    directory: `${tmpdir()}/skedia-profile-${process.pid}`,
    ...(tool === 'cpu-prof'
      ? { nodeFlags: (name) => [probe, '--cpu-prof', `--cpu-prof-dir=${dir}/${name}`] }
      : {}),
  })
  try {
    await cluster.open()
    const subject = options.grpc ? cluster.grpc() : cluster.native()
    if (scenario.includes('list') || scenario.includes('get')) await fill(subject, listedKey, listedKeys)
    const leader = await cluster.leader()
    const fsyncsBefore = await fsyncs(cluster, leader)
    const [{ result, client }, recording] = await Promise.all([
      profiledLoad(() => loadSubject(subject, scenario, { clients, seconds })),
      tool === 'cpu-prof' ? undefined : cluster.profile(leader, tool, seconds * 1000),
    ])
    const fsyncCount = (await fsyncs(cluster, leader)) - fsyncsBefore
    // Members write their profiles at exit.
    await cluster.stop()
    print(options, { result, client, fsyncCount, leader, members: cluster.members })
    if (recording === undefined) console.log(`\nprofiles, for Chrome DevTools: ${dir}`)
    else
      console.log(
        `\npage: ${pathToFileURL(await writeClinicReport(recording, `${dir}/${leader.name}`)).href}`,
      )
  } finally {
    await cluster.close()
  }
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
  const { dir, top, tool } = options
  process.stdout.write(`${figuresOf(options, found)}\n`)
  if (tool === 'cpu-prof') {
    const members = found.members.flatMap(({ name }) => {
      const profile = existsSync(`${dir}/${name}`) ? readNewestProfile(`${dir}/${name}`) : undefined
      return profile
        ? { title: `${name === found.leader.name ? 'leader' : 'follower'} ${name}`, profile }
        : []
    })
    for (const { title, profile } of [...members, { title: 'client', profile: found.client }])
      process.stdout.write(`\n${title}: ${hottestOf(summarize(profile, top))}\n`)
  }
}

function figuresOf(options: ProfileOptions, found: Found): string {
  const lines: string[] = []
  const say = (line: string) => lines.push(line)
  const { result, client, fsyncCount, leader, members } = found
  const { scenario, clients, seconds, dir, tool } = options
  const requests = result.perSecond * seconds
  say(`${scenario}, ${clients} clients: ${Math.round(result.perSecond)} per second while profiled`)
  say(
    `latency p50 ${result.p50Ms.toFixed(2)} ms, p99 ${result.p99Ms.toFixed(2)} ms, max ${result.maxMs.toFixed(1)} ms`,
  )
  say(
    `fsyncs of the leader per request: ${(fsyncCount / Math.max(1, requests)).toFixed(4)} (warm-up counted)`,
  )
  for (const [name, us] of Object.entries(result.cpuUs))
    say(`${name}: ${us.toFixed(1)} µs of CPU per request`)
  for (const { name, pid } of members) {
    if (tool !== 'cpu-prof') continue
    const role = name === leader.name ? 'leader' : 'follower'
    const { p50Ms, p99Ms, maxMs, stalls } = readDelays(dir, { name, pid })
    const numbers = [p50Ms, p99Ms, maxMs].map((ms) => ms.toFixed(1))
    say(`${role} ${name}: event-loop delay p50 ${numbers[0]} ms, p99 ${numbers[1]} ms, max ${numbers[2]} ms`)
    for (const stall of describeLongest(stalls.filter(isLong), 3)) say(`  stalled for ${stall}`)
  }
  say(`client: event-loop delay p99 ${client.delayP99Ms.toFixed(1)} ms`)
  return lines.join('\n')
}
