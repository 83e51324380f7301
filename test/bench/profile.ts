/** `npm run profile`: the loads and reports of `skedia profile`, on three temporary store members. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { pathToFileURL } from 'node:url'
import { findingsOf } from '../../cluster/observer/profiling/findings.ts'
import { openStoreWorkload, type StoreLoadName } from '../../cluster/observer/profiling/store-workloads.ts'
import { installClinic, writeClinicReport } from '../../lib/platform/node/profiling/clinic.ts'
import type { ClinicTool } from '../../lib/platform/node/profiling/recorder.ts'
import { withCleanup } from './driver.ts'
import { closedLoop } from './store/closed-loop.ts'
import { SkediaCluster } from './store/skedia-cluster.ts'

export interface ProfileOptions {
  readonly scenario: StoreLoadName
  readonly clients: number
  readonly seconds: number
  readonly top: number
  /** `cpu-prof` profiles every member. A clinic tool profiles only the leader. */
  readonly tool: ClinicTool | 'cpu-prof'
  readonly grpc?: true
  readonly tls: boolean
  readonly dir: string
  readonly port: number
}

export async function profileBenchmark(options: ProfileOptions): Promise<void> {
  const { scenario, seconds, tool, dir, port: basePort, tls: isTls } = options
  if (tool !== 'cpu-prof') await installClinic(tool, console.error)
  console.error(`starting three members, then running ${scenario} for ${seconds} s`)
  mkdirSync(dir, { recursive: true })
  const cluster = new SkediaCluster({
    directory: `${tmpdir()}/skedia-profile-${process.pid}`,
    basePort,
    isTls,
  })
  await withCleanup(
    () => record(cluster, options),
    () => cluster.close(),
  )
}

async function record(cluster: SkediaCluster, options: ProfileOptions): Promise<void> {
  const { scenario, clients, seconds, top, tool, grpc, dir } = options
  await cluster.open()
  const leader = await cluster.leader()
  const workload = await openStoreWorkload(
    grpc ? cluster.etcdClient(leader) : cluster.client(),
    'bench',
    scenario,
  )
  const load = { clients, seconds, warmUpMs: 0, pids: new Map(), request: (n: number) => workload.run(n) }
  const [{ perSecond, p50Ms, p99Ms, failed }, ...profiles] = await Promise.all([
    closedLoop(load),
    ...(tool === 'cpu-prof' ? cluster.members : [leader]).map(async (member) => ({
      name: member.name,
      recording: await cluster.profile(member, tool === 'cpu-prof' ? 'flame' : tool, seconds * 1000),
    })),
  ]).finally(() => workload.close())
  if ((await cluster.leader()) !== leader) console.error(`warning: ${leader.name} has lost its leadership`)
  console.log(`${scenario}, ${clients} clients: ${Math.round(perSecond)} per second while profiled`)
  console.log(`latency p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms, ${failed} failed`)
  for (const { name, recording } of profiles) {
    const lines = findingsOf(recording, { count: Math.round(perSecond * seconds), unit: 'request' }, top)
    console.log(`\n${name === leader.name ? 'leader' : 'follower'} ${name}:\n${lines.join('\n')}`)
    if (tool === 'cpu-prof') {
      writeFileSync(`${dir}/${name}.cpuprofile`, JSON.stringify(recording.profile))
    } else {
      const { path, diagnosis = '' } = await writeClinicReport(recording, `${dir}/${name}`)
      console.log(`${diagnosis}\npage: ${pathToFileURL(path).href}`)
    }
  }
  if (tool === 'cpu-prof') console.log(`\nprofiles, for Chrome DevTools: ${dir}`)
}
