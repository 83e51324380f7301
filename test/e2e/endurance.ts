/** Writes to a cluster for ten minutes without any fault, and reports what should not have happened. */
import { readdirSync, readFileSync } from 'node:fs'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import type { E2eCluster } from './cluster.ts'
import { E2eUser } from './user.ts'

const minuteMs = 60_000
export const enduranceMs = 10 * minuteMs
/** The cluster's timeouts need this long to adapt to the machine. */
const settlingMs = minuteMs
const writeTimeoutMs = 30_000
const pauseMs = 500
/**
 * A failure is reported with this much of its machine's preceding log, because the cluster is purged after
 * the test.
 */
const contextMs = 10_000

export interface Endurance {
  /** Of the successful writes, in ascending order. */
  readonly durationsMs: readonly number[]
  readonly failures: readonly string[]
  /** After the first minute. */
  readonly elections: number
  /** The number of controller-managers and schedulers that have led, minus the two initial leaders. */
  readonly leaseMoves: number
  /**
   * How often a leading controller-manager or scheduler had to stop after the first minute, because it could
   * not renew its Lease.
   */
  readonly missedRenewals: number
}

/**
 * Each write uses a new connection, as kubectl does. Elections are counted from the logs, because polling the
 * status would add load.
 */
export async function endure(
  machines: readonly E2eCluster[],
  writers: readonly E2eCluster[],
): Promise<Endurance> {
  const startMs = Date.now()
  const durationsMs: number[] = []
  const failures: string[] = []
  const write = async (cluster: E2eCluster): Promise<void> => {
    while (Date.now() < startMs + enduranceMs) {
      const user = new E2eUser(cluster)
      const sentMs = Date.now()
      const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { generateName: 'endurance-' } }
      try {
        await user.client.resource(configMaps, 'default').create(object, { timeoutMs: writeTimeoutMs })
        durationsMs.push(Date.now() - sentMs)
      } catch (error) {
        const logged = logLinesOf(cluster).filter(
          (line) => /^\{.*\}$/.test(line) && timeOf(line) > sentMs - contextMs,
        )
        failures.push([`after ${sentMs - startMs} ms: ${messageOf(error)}`, ...logged].join('\n'))
      } finally {
        user.close()
      }
      await sleep(cluster.platform.clock, pauseMs)
    }
  }
  await Promise.all(writers.map(write))
  const lines = machines.flatMap(logLinesOf)
  const count = (sinceMs: number, pattern: RegExp): number =>
    lines.filter((line) => pattern.test(line) && timeOf(line) >= sinceMs).length
  const holders = new Set(
    lines
      .filter((line) => line.includes('"became leader"'))
      .map((line) => fieldOf(JSON.parse(line), 'identity')),
  )
  if (count(0, electionPattern) === 0)
    throw new Error('the logs do not show the first election, so they cannot show later ones')
  return {
    durationsMs: durationsMs.sort((a, b) => a - b),
    failures,
    elections: count(startMs + settlingMs, electionPattern),
    leaseMoves: holders.size - 2,
    missedRenewals: count(startMs + settlingMs, /"lost leadership"/),
  }
}

export function describeWrites({ durationsMs, failures, elections }: Endurance): string {
  const median = durationsMs[durationsMs.length >> 1]
  const slowest = durationsMs.at(-1)
  const writes = `${durationsMs.length} of ${durationsMs.length + failures.length} writes`
  return `${writes}, median ${median} ms, slowest ${slowest} ms; ${elections} elections`
}

const electionPattern = /"reason":"won"/

function logLinesOf({ dir }: E2eCluster): readonly string[] {
  return readdirSync(`${dir}/logs`).flatMap((name) => readFileSync(`${dir}/logs/${name}`, 'utf8').split('\n'))
}

function timeOf(line: string): number {
  const time = fieldOf(JSON.parse(line), 'time')
  return typeof time === 'number' ? time : Date.parse(String(time))
}
