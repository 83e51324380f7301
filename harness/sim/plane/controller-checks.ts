/**
 * Controller invariants across leader changes: a CronJob has one Job per minute, and a quota is never
 * exceeded. Every write is checked, not only the final state.
 */
import { cronJobs } from '../../../api/batch/cron-job.ts'
import { namespaces } from '../../../api/core/namespace.ts'
import { pods as podResource } from '../../../api/core/pod.ts'
import { holdsResources } from '../../../api/core/quota/usage.ts'
import { resourceQuotas } from '../../../api/core/resource-quota.ts'
import type { CronJob, Job, Pod } from '../../../api/types.ts'
import type { ApiClient } from '../../../client/index.ts'
import { sleep } from '../../../platform/clock.ts'
import type { Platform } from '../../../platform/platform.ts'
import { retry } from './retry.ts'
import type { ObjectLog } from './object-log.ts'

const namespace = 'limited'
const quotaPods = 3
const crowdEveryMs = 600
const cronNames = ['minutely-a', 'minutely-b', 'minutely-c']
const minuteMs = 60_000

/** Watches all Jobs and the pods under the quota. */
export class ControllerWatch {
  readonly #violate: (message: string) => void
  readonly #nowMs: () => number
  /** The UIDs of all Jobs ever created, by name. */
  readonly #jobs = new Map<string, Set<string>>()
  readonly #pods = new Map<string, Pod>()
  #isLimited = false

  constructor(options: { readonly violate: (message: string) => void; readonly nowMs: () => number }) {
    this.#violate = options.violate
    this.#nowMs = options.nowMs
  }

  watch(objects: ObjectLog): void {
    objects.onChange<Job>('jobs/', ({ after }) => after && this.#observeJob(after))
    objects.onChange<Pod>(`pods/${namespace}/`, ({ key, after }) => this.#observePod(key, after))
  }

  /** Starts checking the quota. */
  limit(): void {
    this.#isLimited = true
  }

  #observeJob({ metadata }: Job): void {
    const { name = '', uid = '' } = metadata
    const uids = this.#jobs.get(name) ?? new Set()
    this.#jobs.set(name, uids.add(uid))
    if (uids.size > 1) this.#violate(`Job ${name} was created ${uids.size} times`)
  }

  #observePod(key: string, stored: Pod | undefined): void {
    if (stored === undefined) this.#pods.delete(key)
    else this.#pods.set(key, stored)
    const held = [...this.#pods.values()].filter((pod) => holdsResources(pod, this.#nowMs()))
    if (this.#isLimited && held.length > quotaPods)
      this.#violate(`${held.length} pods under a quota of ${quotaPods}`)
  }

  /** Describes a Job that the CronJob should have created by now, if one is missing. */
  missingRun({ metadata }: CronJob): string | undefined {
    const first = Math.floor(Date.parse(metadata.creationTimestamp ?? '') / minuteMs) + 1
    for (let minute = first; minute * minuteMs <= this.#nowMs(); minute += 1) {
      const name = `${metadata.name}-${minute}`
      if (!this.#jobs.has(name)) return `Job ${name} is missing`
    }
    return undefined
  }
}

function minutely(name: string): CronJob {
  const containers = [{ name: 'c', image: 'skedia.local/web:1' }]
  const template = { spec: { restartPolicy: 'Never', containers } }
  return {
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name, namespace: 'default' },
    spec: { schedule: '* * * * *', jobTemplate: { spec: { template } } },
  }
}

/** Creates the CronJobs. */
export async function scheduleRuns(platform: Platform, api: ApiClient): Promise<void> {
  const client = api.resource(cronJobs, 'default')
  for (const name of cronNames) await retry(platform, `create ${name}`, () => client.create(minutely(name)))
}

/** Describes a missing Job of any CronJob. */
export async function readRuns(api: ApiClient, watch: ControllerWatch): Promise<string | undefined> {
  for (const name of cronNames) {
    const missing = watch.missingRun(await api.resource(cronJobs, 'default').get(name))
    if (missing !== undefined) return missing
  }
  return undefined
}

/** Creates and deletes pods until `untilMs`, trying to exceed the quota. */
export async function crowd(
  platform: Platform,
  api: ApiClient,
  watch: ControllerWatch,
  untilMs: number,
): Promise<void> {
  const hard = { pods: String(quotaPods) }
  await retry(platform, 'create a namespace', () =>
    api.resource(namespaces).create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } }),
  )
  const quotas = api.resource(resourceQuotas, namespace)
  await retry(platform, 'create a quota', () =>
    quotas.create({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'q' }, spec: { hard } }),
  )
  await retry(platform, 'wait for the quota status', async () => {
    if ((await quotas.get('q')).status?.used?.['pods'] === undefined)
      throw new Error('the quota has no status yet')
  })
  watch.limit()
  const client = api.resource(podResource, namespace)
  const spec = { containers: [{ name: 'c', image: 'skedia.local/web:1' }] }
  const made: string[] = []
  for (let number = 0; platform.clock.monotonicMs() < untilMs; number += 1) {
    const create = async (name: string) => {
      await client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec })
      made.push(name)
    }
    const oldest = made.shift()
    const work = [create(`p-${number}-a`), create(`p-${number}-b`)]
    if (oldest !== undefined) work.push(client.delete(oldest, { gracePeriodSeconds: 0 }))
    for (const result of await Promise.allSettled(work)) {
      if (result.status === 'rejected') platform.log.debug('a pod was refused', { error: result.reason })
    }
    await sleep(platform.clock, crowdEveryMs)
  }
}
