/**
 * What the controllers promise while leaders change: a CronJob has one Job for each minute, and a quota is
 * never exceeded. Judged by everything that is ever written, not by how it ends.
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
import { insist } from './insist.ts'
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
  /** Uids of every Job that there ever was, by its name. */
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

  /** From now on the quota counts. */
  limit(): void {
    this.#isLimited = true
  }

  #observeJob({ metadata }: Job): void {
    const { name = '', uid = '' } = metadata
    const uids = this.#jobs.get(name) ?? new Set()
    this.#jobs.set(name, uids.add(uid))
    if (uids.size > 1) this.#violate(`the run ${name} was made ${uids.size} times`)
  }

  #observePod(key: string, stored: Pod | undefined): void {
    if (stored === undefined) this.#pods.delete(key)
    else this.#pods.set(key, stored)
    const held = [...this.#pods.values()].filter((pod) => holdsResources(pod, this.#nowMs()))
    if (this.#isLimited && held.length > quotaPods)
      this.#violate(`${held.length} pods under a quota of ${quotaPods}`)
  }

  /** What a CronJob owes for the minutes that have passed since its creation, or undefined. */
  missingRun({ metadata }: CronJob): string | undefined {
    const first = Math.floor(Date.parse(metadata.creationTimestamp ?? '') / minuteMs) + 1
    for (let minute = first; minute * minuteMs <= this.#nowMs(); minute += 1) {
      const name = `${metadata.name}-${minute}`
      if (!this.#jobs.has(name)) return `the run ${name} is missing`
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
  for (const name of cronNames) await insist(platform, `create ${name}`, () => client.create(minutely(name)))
}

/** What CronJobs still owe, in a sentence. */
export async function readRuns(api: ApiClient, watch: ControllerWatch): Promise<string | undefined> {
  for (const name of cronNames) {
    const missing = watch.missingRun(await api.resource(cronJobs, 'default').get(name))
    if (missing !== undefined) return missing
  }
  return undefined
}

/** Makes and deletes pods under a quota, more than it allows, until `untilMs`. */
export async function crowd(
  platform: Platform,
  api: ApiClient,
  watch: ControllerWatch,
  untilMs: number,
): Promise<void> {
  const hard = { pods: String(quotaPods) }
  await insist(platform, 'create a namespace', () =>
    api.resource(namespaces).create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } }),
  )
  const quotas = api.resource(resourceQuotas, namespace)
  await insist(platform, 'create a quota', () =>
    quotas.create({ apiVersion: 'v1', kind: 'ResourceQuota', metadata: { name: 'q' }, spec: { hard } }),
  )
  await insist(platform, 'see the quota counted', async () => {
    if ((await quotas.get('q')).status?.used?.['pods'] === undefined) throw new Error('it is not counted yet')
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
