/**
 * Runs the replicated store beside simulated pods, which have no processes or files. A replica runs while the
 * API shows a running container that no fault has killed, so the kubelet's back-off delays it as it would a
 * real one. A power-off stands for a power cut, and drops what was not synced. Simulated pods have no full
 * disk either, so a disk refuses writes for a moment after each crash.
 */
import { type Cluster, resources } from '../../../cli/exports/index.ts'
import type { Replica } from '../../../cli/exports/testing.ts'
import type { Injection } from '../../../lib/faults/fault.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { type Defect, StoreReplica } from './replicated-store.fixture.ts'

export interface StoreShape {
  readonly replicaCount: number
  /** A Deployment has one replica, and its manifests have that replica's claim. */
  readonly kind: 'StatefulSet' | 'Deployment'
  /** Whether all replicas but one refuse writes. A fault that hits that primary passes its role on. */
  readonly hasPrimary: boolean
  /** Whether a StatefulSet leaves its outdated pods running. */
  readonly updatesOnDelete: boolean
  /** Whether a new disk refuses everything until `setUp`. */
  readonly needsSetup: boolean
}

interface Disk {
  readonly synced: string[]
  unsynced: string[]
  isSetUp: boolean
  hasCrashed: boolean
  refusesUntilMs: number
}

interface Container {
  readonly id: string
  readonly pod: string
  readonly node: string
  readonly disk: Disk
  readonly setting: string | undefined
  /** Undefined once a fault has killed the container. */
  process: StoreReplica | undefined
}

const latencyMs = 10
const refreshMs = 200
const deferralMs = 400
/** A replica's start time. It exceeds the clients' interval, so that other replicas notice each restart. */
const bootMs = 300
const refusalMs = 600

export function manifestsOf(
  { kind, replicaCount, updatesOnDelete }: StoreShape,
  namespace: string,
  setting: string,
): readonly object[] {
  const metadata = { name: 'db', namespace }
  const labels = { app: 'db' }
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } }
  const containers = [
    { name: 'db', image: 'db', ports: [{ containerPort: 80 }], env: [{ name: 'SETTING', value: setting }] },
  ]
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'db' } }]
  const spec = { replicas: replicaCount, selector: { matchLabels: labels } }
  const workload =
    kind === 'StatefulSet'
      ? {
          template: { metadata: { labels }, spec: { containers } },
          updateStrategy: { type: updatesOnDelete ? 'OnDelete' : 'RollingUpdate' },
          volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
        }
      : { template: { metadata: { labels }, spec: { containers, volumes } } }
  return [
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } },
    ...(kind === 'Deployment'
      ? [{ apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec: claim }]
      : []),
    { apiVersion: 'apps/v1', kind, metadata, spec: { ...spec, ...workload } },
  ]
}

export class SimulatedStore {
  defect: Defect | undefined
  /** Only the pods that have this setting have the defect. */
  setting = 'first'
  /** The index of the primary. */
  primary = 0
  readonly #cluster: Cluster
  readonly #namespace: string
  readonly #shape: StoreShape
  /** By the UID of the claim. */
  readonly #disks = new Map<string, Disk>()
  readonly #containers = new Map<number, Container>()
  readonly #active = new Map<Injection['fault'], Injection>()
  #refreshed = { atMs: -Infinity, done: Promise.resolve() }
  #killedAtMs = -Infinity

  /** The store learns of faults by taking the place of `cluster.faults.run`. */
  constructor(cluster: Cluster, namespace: string, shape: StoreShape) {
    this.#cluster = cluster
    this.#namespace = namespace
    this.#shape = shape
    const run = cluster.faults.run.bind(cluster.faults)
    cluster.faults.run = (schedule, options) =>
      run(schedule, {
        onInjection: (injection) => {
          this.#suffer(injection)
          options?.onInjection?.(injection)
        },
      })
  }

  /** The switch does not restart anything, so the defect of a restarted process shows at its next restart. */
  async switchTo(defect: Defect | undefined): Promise<void> {
    this.defect = undefined
    await this.#refresh(true)
    for (const [index, container] of this.#containers) {
      container.disk.synced.push(...container.disk.unsynced.splice(0))
      container.process &&= this.#start(index, container)
    }
    this.defect = defect
  }

  async setUp(replicas: readonly Replica[]): Promise<void> {
    await this.#refresh(true)
    for (const replica of replicas)
      defined(this.#containers.get(this.#indexOf(replica)), 'a pod').disk.isSetUp = true
  }

  async write(replica: Replica, value: string): Promise<void> {
    const index = this.#indexOf(replica)
    await this.#request(index, (process) => {
      if (this.#shape.hasPrimary && index !== this.primary) throw new Error('not primary')
      return process.write(value)
    })
  }

  read(replica: Replica): Promise<readonly string[]> {
    return this.#request(this.#indexOf(replica), (process) => process.read())
  }

  async #request<T>(index: number, handle: (process: StoreReplica) => Promise<T>): Promise<T> {
    await this.#refresh(false)
    await this.#cluster.sleep(latencyMs)
    const process = this.#reach(index)
    const result = await handle(process)
    if (this.#reach(index) !== process) throw new Error('connection reset')
    return result
  }

  /** @throws unless the replica runs, and the client or the replica `from` can reach it */
  #reach(index: number, from?: Container): StoreReplica {
    const container = this.#containers.get(index)
    const isCutOff = [...this.#active.values()].some(({ fault, targets }) => {
      const side = [...targets, ...(fault.kind === 'split' ? fault.with : [])]
      const isHit = side.includes(`node/${container?.node}`)
      const isSenderHit = side.includes(`node/${from?.node}`)
      return fault.kind === 'split' ? from !== undefined && isHit !== isSenderHit : isHit || isSenderHit
    })
    if (container?.process === undefined || isCutOff) throw new Error('connection refused')
    if (this.#shape.needsSetup && !container.disk.isSetUp) throw new Error('no such table')
    return container.process
  }

  #suffer(injection: Injection): void {
    const { fault, targets, endMs } = injection
    if (Number.isFinite(endMs)) {
      this.#active.delete(fault)
      return
    }
    this.#active.set(fault, injection)
    const primary = this.#containers.get(this.primary)
    if (
      [`node/${primary?.node}`, `pod/${this.#namespace}/${primary?.pod}`].some((name) =>
        targets.includes(name),
      )
    )
      this.primary = (this.primary + 1) % this.#shape.replicaCount
    for (const container of this.#containers.values()) {
      const hasLostPower = fault.kind === 'power-off' && targets.includes(`node/${container.node}`)
      const isKilled = fault.kind === 'kill' && targets.includes(`pod/${this.#namespace}/${container.pod}`)
      if (hasLostPower) container.disk.unsynced = []
      container.disk.hasCrashed ||= hasLostPower || isKilled
      if (hasLostPower || isKilled) {
        container.process = undefined
        this.#killedAtMs = this.#cluster.nowMs()
      }
    }
  }

  #refresh(isForced: boolean): Promise<void> {
    const atMs = this.#cluster.nowMs()
    if (isForced || (atMs - this.#refreshed.atMs >= refreshMs && atMs - this.#killedAtMs >= bootMs))
      this.#refreshed = { atMs, done: this.#findContainers(atMs) }
    return this.#refreshed.done
  }

  async #findContainers(askedAtMs: number): Promise<void> {
    const { client } = this.#cluster
    const claims = await client.resource(resources.persistentVolumeClaims, this.#namespace).list()
    const pods = await client.resource(resources.pods, this.#namespace).list()
    for (const { metadata, spec, status } of askedAtMs < this.#killedAtMs ? [] : pods.items) {
      const index = this.#indexOf(metadata)
      const { containerID: id, state } = status?.containerStatuses?.[0] ?? {}
      const claimName = spec?.volumes?.find(({ name }) => name === 'data')?.persistentVolumeClaim?.claimName
      const uid = `${claims.items.find((claim) => claim.metadata.name === claimName)?.metadata.uid}`
      const key = `${metadata.uid} ${id} ${state?.running?.startedAt}`
      if (!state?.running || metadata.deletionTimestamp || this.#containers.get(index)?.id === key) continue
      const disk = this.#disks.get(uid) ?? {
        synced: [],
        unsynced: [],
        isSetUp: false,
        hasCrashed: false,
        refusesUntilMs: 0,
      }
      if (disk.hasCrashed) disk.refusesUntilMs = this.#cluster.nowMs() + refusalMs
      disk.hasCrashed = false
      const container: Container = {
        id: key,
        pod: `${metadata.name}`,
        node: `${spec?.nodeName}`,
        disk,
        setting: spec?.containers[0]?.env?.[0]?.value,
        process: undefined,
      }
      this.#disks.set(uid, disk)
      this.#containers.set(index, container)
      container.process = this.#start(index, container)
    }
  }

  #start(index: number, container: Container): StoreReplica {
    const { disk } = container
    const isAlive = (): boolean => this.#containers.get(index)?.process === process
    // Whatever is outside the claim ends with the container.
    const process: StoreReplica = new StoreReplica({
      index,
      replicaCount: this.#shape.replicaCount,
      defect: () => (container.setting === this.setting ? this.defect : undefined),
      load: (place) => (place === 'claim' ? [...disk.synced, ...disk.unsynced] : []),
      append: (place, values, isSynced) => {
        if (this.#cluster.nowMs() < disk.refusesUntilMs) throw new Error('no space left on device')
        if (place === 'claim' && isAlive()) (isSynced ? disk.synced : disk.unsynced).push(...values)
      },
      send: async (peer, values) => {
        if (!isAlive()) throw new Error('the sender has ended')
        return this.#reach(peer, container).merge(index, values)
      },
      defer: (work) => {
        this.#cluster
          .sleep(deferralMs)
          .then(() => isAlive() && work())
          .catch(() => {})
      },
    })
    return process
  }

  #indexOf({ name }: { readonly name?: string | undefined }): number {
    return this.#shape.kind === 'StatefulSet' ? Number(name?.split('-')[1]) : 0
  }
}
