/** Polls the health of a supervisor's processes, and of an external etcd. */
import type { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { clusterPaths, type ProcessKind, type ProcessSpec } from '../definition/cluster-file.ts'
import { fetchHealth } from '../host/health/health-client.ts'
import { type EtcdEndpointView, openEtcdEngine } from '../state/store/etcd-engine.ts'
import { hasMemberData } from '../state/store/member-data.ts'
import type { SupervisedProcesses, SupervisorDriver } from './fault-driver.ts'
import { lastFailure } from './log-files.ts'
import { memberStatusOf, type ProcessObservation } from './observation.ts'
import { awaitProbes } from './peer-links.ts'

/** From this slowdown on, a process that is silent is probably just waiting for a CPU. */
const starvedSlowdown = 5
const etcdTimeoutMs = 1_000

export class Poller {
  readonly #supervised: SupervisedProcesses
  readonly #driver: SupervisorDriver
  /** Set if the store is an external etcd. */
  readonly #etcd: StoreClient | undefined

  constructor(supervised: SupervisedProcesses, driver: SupervisorDriver) {
    const { etcd } = supervised.cluster
    this.#supervised = supervised
    this.#driver = driver
    this.#etcd = etcd && openEtcdEngine(supervised.platform, etcd)
  }

  get isStarved(): boolean {
    return this.#supervised.platform.clock.slowdown() >= starvedSlowdown
  }

  async observe(kinds?: readonly ProcessKind[]): Promise<readonly ProcessObservation[]> {
    const selected = this.#supervised.cluster.processes.filter(({ kind }) => kinds?.includes(kind) ?? true)
    const observations = await Promise.all(selected.map((spec) => this.#observeOne(spec)))
    return this.isStarved ? observations.map((one) => ({ ...one, isStarved: true })) : observations
  }

  /** Also awaits the probes between this machine's members. Other machines send theirs in heartbeats. */
  async observeWithProbes(faults: ActiveFaults): Promise<readonly ProcessObservation[]> {
    const observations = await this.observe()
    const partitioned = { kind: 'cut', links: partitionedLinks(faults.layout, faults.list()) } as const
    const impairments = [...faults.impairments(), partitioned]
    return awaitProbes(this.#supervised.platform.clock, { observations, impairments }, async (one) => {
      const spec = this.#supervised.cluster.processes.find(({ name }) => name === one.view.name)
      return { ...one, ...(spec && (await this.#observeOne(spec))) }
    })
  }

  async observeEtcd(): Promise<readonly EtcdEndpointView[] | undefined> {
    return this.#etcd?.status({ timeoutMs: etcdTimeoutMs })
  }

  async close(): Promise<void> {
    await this.#etcd?.close()
  }

  async #observeOne(spec: ProcessSpec): Promise<ProcessObservation> {
    const { platform, dir, health: client } = this.#supervised
    const { name, kind } = spec
    const process = this.#supervised.process(name)
    const health = this.#driver.canReach(spec) ? await fetchHealth(platform, client, spec) : undefined
    const { membership } = this.#supervised.cluster
    const observation = {
      view: process.view(),
      health,
      isCut: this.#driver.isIsolated(name),
      ...(this.#driver.isSilenced(name) && { hasHostFault: true }),
      // Before the store has been founded, no member needs to have data.
      hasData: kind === 'store' && membership ? hasMemberData(platform, dir, name) : undefined,
      isJoining: name === membership?.joining,
    }
    const isWorking = kind === 'store' ? memberStatusOf(observation)?.leaderId : health?.ready
    if (isWorking) return observation
    const logFile = `${clusterPaths(dir).logs}/${name}.log`
    return { ...observation, ...lastFailure(platform.files, logFile, process.troubleSinceMs) }
  }
}
