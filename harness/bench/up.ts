/**
 * `npm run bench -- up`: the time to Ready, pod start time, the memory of each process, and the number of
 * elections under load.
 */
import { writeFileSync } from 'node:fs'
import { configMaps } from '../../api/core/config-map.ts'
import { pods } from '../../api/core/pod.ts'
import { sleep } from '../../platform/clock.ts'
import type { E2eCluster } from '../e2e/cluster.ts'
import type { User } from '../e2e/user.ts'
import { withCluster } from './driver.ts'
import { memoryOf } from './memory.ts'
import { spread } from './statistics.ts'

export interface BenchUpOptions {
  readonly runs: number
  readonly minutes: number
  readonly out?: string
}

interface Samples {
  readonly readyMs: number[]
  readonly runningMs: number[]
}

/** The control plane's processes: m*, a*, c*, s*. */
const controlPlane = /^[macs]\d+$/
const loadEveryMs = 20

/** Runs everything and prints the report. */
export async function benchUp(options: BenchUpOptions): Promise<void> {
  const samples: Samples = { readyMs: [], runningMs: [] }
  await withCluster(22_000, async (cluster, user) => {
    const cold = await cluster.create()
    console.log(`first start, including certificates: Ready after ${cold.readyMs} ms`)
    for (let run = 1; run <= options.runs; run += 1) {
      await cluster.mustSkedia('down')
      samples.readyMs.push((await cluster.up()).readyMs)
      samples.runningMs.push(await deployToRunning(cluster, user, run))
      console.log(`run ${run} of ${options.runs}: Ready after ${samples.readyMs.at(-1)} ms`)
    }
    const load = await loadFor(cluster, user, options.minutes)
    const memory = await memoryOfEach(cluster)
    report(options, { samples, memory, load, coldReadyMs: cold.readyMs, runtime: cluster.file.runtime.kind })
  })
}

/** The time from creating a Deployment until a watch reports its pod as Running. */
async function deployToRunning(cluster: E2eCluster, user: User, run: number): Promise<number> {
  const name = `bench-${run}`
  const { clock } = cluster.platform
  const { resourceVersion } = await user.client.resource(pods, 'default').list()
  const watch = await user.client
    .resource(pods, 'default')
    .watch({ resourceVersion, labelSelector: `app=${name}` })
  const startMs = clock.monotonicMs()
  const created = user.createDeployment(name, 'skedia.local/web:1', 1)
  for (;;) {
    const event = await watch.read()
    if (event === undefined) throw new Error(`the watch for ${name} ended before its pod ran`)
    if (event.type === 'MODIFIED' && event.object.status?.phase === 'Running') break
  }
  const ms = clock.monotonicMs() - startMs
  watch.cancel()
  await created
  return ms
}

interface LoadResult {
  readonly minutes: number
  readonly writes: number
  readonly failed: number
  /** Unintended elections: the increase of the term under load. */
  readonly elections: number
}

/** Writes through the load balancer every 20 ms. */
async function loadFor(cluster: E2eCluster, user: User, minutes: number): Promise<LoadResult> {
  const { clock } = cluster.platform
  const termOf = async () => Math.max(...(await cluster.status()).members.map((row) => row.term ?? 0))
  const before = await termOf()
  const target = user.client.resource(configMaps, 'default')
  await target.create({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'bench-load', namespace: 'default' },
  })
  const endMs = clock.monotonicMs() + minutes * 60_000
  let writes = 0
  let failed = 0
  while (clock.monotonicMs() < endMs) {
    const nextMs = clock.monotonicMs() + loadEveryMs
    try {
      await target.patch('bench-load', { data: { n: `${writes}` } }, { type: 'merge' })
      writes += 1
    } catch {
      failed += 1
    }
    await sleep(clock, Math.max(0, nextMs - clock.monotonicMs()))
  }
  return { minutes, writes, failed, elections: (await termOf()) - before }
}

type MemoryRow = { readonly name: string; readonly pssMb: number; readonly rssMb: number }

async function memoryOfEach(cluster: E2eCluster): Promise<readonly MemoryRow[]> {
  const { members, processes } = await cluster.status()
  return [...members, ...processes].flatMap(({ name, pid }) =>
    pid === null ? [] : [{ name, ...memoryOf(pid) }],
  )
}

interface Report {
  readonly samples: Samples
  readonly memory: readonly MemoryRow[]
  readonly load: LoadResult
  readonly coldReadyMs: number
  readonly runtime: string
}

function report(options: BenchUpOptions, found: Report): void {
  const { samples, memory, load } = found
  const controlPlanePssMb = Math.round(
    memory.filter((row) => controlPlane.test(row.name)).reduce((sum, row) => sum + row.pssMb, 0),
  )
  const result = {
    v: 1,
    runs: options.runs,
    runtime: found.runtime,
    node: process.versions.node,
    coldReadyMs: found.coldReadyMs,
    readyMs: spread(samples.readyMs),
    deployToRunningMs: spread(samples.runningMs),
    load,
    controlPlanePssMb,
    memory: memory.map(({ name, pssMb, rssMb }) => ({
      name,
      pssMb: Math.round(pssMb),
      rssMb: Math.round(rssMb),
    })),
  }
  const row = (what: string, value: { min: number; median: number; max: number }) =>
    `${what.padEnd(44)}${`${value.median}`.padStart(8)}${`${value.min}–${value.max}`.padStart(14)}`
  console.log('')
  console.log(`${'ms'.padEnd(44)}${'median'.padStart(8)}${'spread'.padStart(14)}`)
  console.log(row('up to Ready, warm', result.readyMs))
  console.log(row('kubectl create deployment to Running', result.deployToRunningMs))
  console.log('')
  console.log(
    `load: ${load.writes} writes in ${load.minutes} minutes, ${load.failed} failed, ${load.elections} elections`,
  )
  console.log(`control plane: ${controlPlanePssMb} MB of proportional set size`)
  for (const { name, pssMb, rssMb } of result.memory)
    console.log(`  ${name.padEnd(6)}${`${pssMb}`.padStart(6)} MB PSS${`${rssMb}`.padStart(6)} MB RSS`)
  console.log('')
  console.log(JSON.stringify(result))
  if (options.out !== undefined) writeFileSync(options.out, `${JSON.stringify(result, undefined, 2)}\n`)
}
