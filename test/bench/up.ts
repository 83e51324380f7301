/** `npm run bench -- up`: restarts, pod starts, elections under load and memory of one cluster, as JSON. */
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { configMaps } from '../../lib/api/core/config-map.ts'
import type { E2eCluster } from '../e2e/cluster.ts'
import type { E2eUser } from '../e2e/user.ts'
import { withCluster } from './driver.ts'
import { deployToRunning } from './lifecycle/pod-start.ts'
import { memoryOf } from './memory.ts'
import { median } from './statistics.ts'

export interface UpBenchOptions {
  readonly runs: number
  readonly minutes: number
  readonly out?: string
}

const writeEveryMs = 20

export function benchUp({ runs, minutes, out }: UpBenchOptions): Promise<void> {
  return withCluster(22_000, async (cluster, user) => {
    const { readyMs: coldReadyMs } = await cluster.create()
    const readyMs: number[] = []
    const runningMs: number[] = []
    for (let run = 1; run <= runs; run += 1) {
      await cluster.mustSkedia('down')
      readyMs.push((await cluster.up()).readyMs)
      runningMs.push(await deployToRunning(cluster, user, `bench-${run}`))
      console.log(`run ${run} of ${runs}: Ready after ${readyMs.at(-1)} ms`)
    }
    const load = await writeFor(cluster, user, minutes)
    const components = [...cluster.pids()].filter(([name]) => name !== 'supervisor' && name !== 'watchdog')
    const memory = components.map(([name, pid]) => {
      const { pssMb, rssMb } = memoryOf(pid)
      return { name, pssMb: Math.round(pssMb), rssMb: Math.round(rssMb) }
    })
    const result = {
      v: 1,
      runs,
      runtime: cluster.file.runtime.kind,
      node: process.versions.node,
      coldReadyMs,
      readyMs: rangeOf(readyMs),
      deployToRunningMs: rangeOf(runningMs),
      load,
      controlPlanePssMb: memory.reduce(
        (sum, { name, pssMb }) => sum + (/^[macs]\d/.test(name) ? pssMb : 0),
        0,
      ),
      memory,
    }
    console.log(JSON.stringify(result))
    if (out !== undefined) writeFileSync(out, `${JSON.stringify(result, undefined, 2)}\n`)
  })
}

async function writeFor(cluster: E2eCluster, user: E2eUser, minutes: number): Promise<object> {
  const termOf = async () => Math.max(...(await cluster.status()).members.map(({ term }) => term ?? 0))
  const term = await termOf()
  const counts = { writes: 0, failed: 0 }
  const target = user.client.resource(configMaps, 'default')
  await target.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'bench' } })
  for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs;) {
    const write = target.patch('bench', { data: { n: `${counts.writes}` } }, { type: 'merge' })
    const [{ status }] = await Promise.allSettled([write, delay(writeEveryMs)])
    counts[status === 'fulfilled' ? 'writes' : 'failed'] += 1
  }
  return { minutes, ...counts, elections: (await termOf()) - term }
}

function rangeOf(times: readonly number[]): object {
  const min = Math.round(Math.min(...times))
  const middle = Math.round(median(times))
  const max = Math.round(Math.max(...times))
  return { min, median: middle, max }
}
