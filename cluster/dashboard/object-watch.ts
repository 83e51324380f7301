/** Watches the cluster's nodes, workloads, pods and leader Leases through the API. */
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { jobs } from '../../lib/api/batch/job.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import { events } from '../../lib/api/core/event.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { deepEqual, fieldOf } from '../../lib/api/meta/json.ts'
import type { Lease, Persisted } from '../../lib/api/persisted.ts'
import type { Event } from '../../lib/api/types.ts'
import type { ComponentClient, ApiObject, Informer, Informers } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { parseTime } from '../../lib/platform/clock.ts'
import { readAllText } from '../../lib/platform/async/read-all.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import {
  daemonSetHealth,
  deploymentHealth,
  type ObjectHealth,
  jobHealth,
  nodeHealth,
  podHealth,
  statefulSetHealth,
} from './object-rows.ts'
import type { Details, LeaseHolder, ObjectChanges, ObjectRow } from './protocol.ts'

const leaderLeases = ['kube-controller-manager', 'kube-scheduler']
const logLinesMax = 200
const logBytesMax = 256 * 1024
const eventsMax = 20

export class DashboardWatch {
  readonly #api: ComponentClient
  readonly #informers: Informers
  readonly #leases: Informer<Lease>
  /** Rows changed since `takeChanges`, by uid. A deleted object maps to undefined. */
  readonly #changed = new Map<string, ObjectRow | undefined>()

  /** The caller starts the informers. */
  constructor(api: ComponentClient, informers: Informers) {
    this.#api = api
    this.#informers = informers
    this.#leases = informers.for(leases, { namespace: 'kube-system' }).orEmpty
    this.#follow(daemonSets, daemonSetHealth)
    this.#follow(deployments, deploymentHealth)
    this.#follow(jobs, jobHealth)
    this.#follow(nodes, nodeHealth)
    this.#follow(pods, podHealth)
    this.#follow(statefulSets, statefulSetHealth)
  }

  get isLoading(): boolean {
    return !this.#informers.for(nodes).hasSynced() || !this.#informers.for(pods).hasSynced()
  }

  /** Undefined while the first lists are loading, and when no row has changed since the last call. */
  takeChanges(): ObjectChanges | undefined {
    const changed = [...this.#changed]
    if (changed.length === 0 || this.isLoading) return undefined
    this.#changed.clear()
    return {
      type: 'objects',
      put: changed.map(([, row]) => row).filter(isDefined),
      removed: changed.filter(([, row]) => !row).map(([uid]) => uid),
    }
  }

  leaseHolders(): readonly LeaseHolder[] {
    return leaderLeases
      .map((name) => {
        const spec = this.#leases.get('kube-system', name)?.spec
        if (spec === undefined) return undefined
        return {
          name,
          holder: spec.holderIdentity || null,
          renewedAtMs: parseTime(spec.renewTime ?? '') ?? 0,
          durationMs: (spec.leaseDurationSeconds ?? 0) * 1000,
        }
      })
      .filter(isDefined)
  }

  /** If a log cannot be read, its text is the reason. @throws if the API does not respond */
  async details(row: ObjectRow, signal: AbortSignal): Promise<Details> {
    const spec =
      row.kind === 'Pod' && row.node
        ? this.#informers.for(pods).orEmpty.get(row.namespace, row.name)?.spec
        : undefined
    const containers = [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])]
    // Kubelets refer to their node by its name, not by its uid.
    const fieldSelector =
      row.kind === 'Node'
        ? `involvedObject.kind=Node,involvedObject.name=${row.name}`
        : `involvedObject.uid=${row.uid}`
    const [{ items }, ...logs] = await Promise.all([
      this.#api.resource(events, row.namespace || undefined).list({ fieldSelector, signal }),
      ...containers.map(async ({ name }) => ({
        name,
        text: await this.#logOf(row, name, signal).catch(messageOf),
      })),
    ])
    return { events: describeEvents(items), logs }
  }

  async #logOf({ namespace, name }: ObjectRow, container: string, signal: AbortSignal): Promise<string> {
    const query = `container=${container}&tailLines=${logLinesMax}&limitBytes=${logBytesMax}`
    const path = `/api/v1/namespaces/${namespace}/pods/${name}/log?${query}`
    const { status, body } = await this.#api.raw({ method: 'GET', path, signal })
    const text = await readAllText(body, { sizeBytesMax: logBytesMax, signal })
    return status === 200 ? text : String(fieldOf(JSON.parse(text), 'message'))
  }

  #follow<T extends ApiObject>(
    resource: Resource<T>,
    healthOf: (object: NoInfer<Persisted<T>>) => ObjectHealth,
  ): void {
    const put = (object: Persisted<T>) => {
      const { uid, namespace = '', name } = object.metadata
      this.#changed.set(uid, { uid, kind: resource.kind, namespace, name, ...healthOf(object) })
    }
    this.#informers.for(resource).onChange({
      add: put,
      update: (previous, next) => {
        if (!deepEqual(healthOf(previous), healthOf(next))) put(next)
      },
      delete: ({ metadata }) => this.#changed.set(metadata.uid, undefined),
    })
  }
}

/** The newest events, oldest first. */
export function describeEvents(all: readonly Event[]): Details['events'] {
  const revisionOf = (event: Event) => Number(event.metadata.resourceVersion)
  const newest = all.toSorted((one, other) => revisionOf(one) - revisionOf(other)).slice(-eventsMax)
  return newest.map(({ type, reason = '', message = '' }) => ({
    tone: type === 'Warning' ? 'warn' : 'plain',
    reason,
    message,
  }))
}
