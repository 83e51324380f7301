/** Ages a simulated cluster under churn, and measures what could grow. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { customResourceDefinitions } from '../../../../lib/api/apiextensions/custom-resource-definition.ts'
import { statefulSets } from '../../../../lib/api/apps/stateful-set.ts'
import { tokenReviews } from '../../../../lib/api/authentication/token-review.ts'
import { cronJobs } from '../../../../lib/api/batch/cron-job.ts'
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import { events } from '../../../../lib/api/core/event.ts'
import { namespaces } from '../../../../lib/api/core/namespace.ts'
import { pods } from '../../../../lib/api/core/pod.ts'
import { secrets } from '../../../../lib/api/core/secret.ts'
import { isConditionTrue } from '../../../../lib/api/meta/conditions.ts'
import { openStoreOf } from '../../../../cluster/state/store/open-store.ts'
import { readText } from '../../../../lib/platform/connections/http-text.ts'
import { Simulation } from '../../run/simulation.ts'
import { checkLeftovers } from '../../../workloads/life/leftovers.ts'
import { differs, type LifeObserver } from '../../../workloads/life/observer.ts'
import * as workload from '../../../workloads/life/workload.ts'
import type { SimLifeMachine } from './machine.ts'
import { SimSite } from './site.ts'

export const simulatedDayMs = 86_400_000

export interface UsageSample {
  /** Without the content of the simulated disk. */
  readonly heapBytes: number
  readonly keys: number
  readonly events: number
  readonly files: number
  readonly diskBytes: number
}

/** A pod that runs throughout. It has no probes, which would cost a request in each second of the year. */
const resident = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'resident' },
  spec: workload.quietSpec,
} as const
const weekly = {
  apiVersion: 'batch/v1',
  kind: 'CronJob',
  metadata: { name: 'weekly' },
  spec: { schedule: '0 3 * * 0', jobTemplate: { spec: workload.visitorsOf(0).job.spec } },
} as const

export class AgeingCluster {
  /** Every warning and error that a process has logged. */
  readonly complaints: string[] = []
  readonly simulation: Simulation = new Simulation(1n)
  readonly #site = new SimSite(this.simulation, { hasPods: true })
  readonly machine: SimLifeMachine = this.#site.addMachine()
  readonly observer: LifeObserver = this.#site.life.observer
  #churns = 0

  async start(): Promise<void> {
    const { machine, observer } = this
    await this.#run(async () => {
      await machine.skedia('up')
      await observer.create(pods, resident)
      await observer.create(cronJobs, weekly)
    })
  }

  async age(durationMs: number): Promise<void> {
    await this.simulation.world.skip(durationMs)
    this.#readLog()
  }

  /** A namespace with a StatefulSet and a CRD of a new group come and go. */
  churn(): Promise<void> {
    const { observer } = this
    const name = `churn-${this.#churns++}`
    const api = () => this.machine.api()
    const group = `${name}.example.com`
    const schema = { openAPIV3Schema: { type: 'object' } }
    return this.#run(async () => {
      await observer.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name } })
      await api().resource(configMaps, name).create(workload.sampleConfigMapOf(name))
      await api().resource(secrets, name).create(workload.sampleSecretOf(name))
      await api().resource(statefulSets, name).create(workload.database)
      await observer.create(customResourceDefinitions, {
        apiVersion: 'apiextensions.k8s.io/v1',
        kind: 'CustomResourceDefinition',
        metadata: { name: `things.${group}` },
        spec: {
          group,
          scope: 'Namespaced',
          names: { plural: 'things', kind: 'Thing' },
          versions: [{ name: 'v1', served: true, storage: true, schema }],
        },
      })
      await observer.eventually('no difference', 'a new pod and a new kind', async () => {
        await this.#get(`/openapi/v3/apis/${group}/v1`)
        const { status } = await api().resource(pods, name).get(workload.survivor)
        return !isConditionTrue(status.conditions, 'Ready') && 'it is not ready'
      })
      await observer.all(customResourceDefinitions).delete(`things.${group}`)
      await observer.all(namespaces).delete(name)
      await observer.eventually('nothing left over', 'the end of the namespace', async () => {
        const { items } = await observer.all(namespaces).list({ fieldSelector: `metadata.name=${name}` })
        return items.length > 0 && 'it is still there'
      })
    })
  }

  /** Checks for the first pod's first container, a valid token, this week's CronJob run, and no problems. */
  check(): Promise<void> {
    const { observer, machine } = this
    return this.#run(async () => {
      await observer.eventually('no difference', 'the old workload', async () => {
        const token = await (await observer.shell('resident')).read(workload.tokenPath)
        const review = {
          apiVersion: 'authentication.k8s.io/v1',
          kind: 'TokenReview',
          spec: { token },
        } as const
        const { status } = await observer.all(tokenReviews).create({ ...review, metadata: {} })
        const ranAt = (await observer.all(cronJobs).get('weekly')).status.lastSuccessfulTime ?? ''
        const found = {
          hasValidToken: status?.authenticated,
          restarts: (await observer.pod('resident')).status.containerStatuses?.[0]?.restartCount,
          ranThisWeek: machine.platform.clock.wallMs() - Date.parse(ranAt) < 7 * simulatedDayMs,
          isHealthy: (await machine.skedia('status')).status?.problems.length === 0,
        }
        return differs(found, { hasValidToken: true, restarts: 0, ranThisWeek: true, isHealthy: true })
      })
      await checkLeftovers(observer)
    })
  }

  sample(): Promise<UsageSample> {
    return this.#run(async () => {
      const store = openStoreOf(this.machine.platform, {
        cluster: this.observer.cluster,
        dir: this.machine.dir,
      })
      const { count } = await store.range({
        key: Uint8Array.of(0),
        rangeEnd: Uint8Array.of(0),
        countOnly: true,
      })
      await store.close()
      const entries = this.machine.host.machine.disk.entriesAt('')
      const { items } = await this.machine.api().resource(events).list()
      setFlagsFromString('--expose-gc')
      runInNewContext('gc()')
      return {
        heapBytes: process.memoryUsage().heapUsed,
        keys: count,
        events: items.length,
        files: entries.length,
        diskBytes: entries.reduce((sum, [, { sizeBytes }]) => sum + sizeBytes, 0),
      }
    })
  }

  async #get(path: string): Promise<string> {
    return readText((await this.machine.api().raw({ method: 'GET', path })).body)
  }

  /** Runs the world without skipping until `work` has ended. */
  async #run<T>(work: () => Promise<T>): Promise<T> {
    let hasEnded = false
    const result = work()
    void result.catch(() => {}).then(() => (hasEnded = true))
    const isInTime = await this.simulation.world.runUntil(() => hasEnded, 600_000, 100)
    this.#readLog()
    if (!isInTime) throw new Error('a step did not end')
    return result
  }

  #readLog(): void {
    const { logLines, violations } = this.simulation.world
    this.complaints.push(...logLines.splice(0).filter((line) => /^\S+ \S+ (warn|error) /.test(line)))
    if (violations[0]) throw new Error(violations[0].message)
  }
}
