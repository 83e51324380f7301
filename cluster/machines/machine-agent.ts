/**
 * Connects a supervisor to the other machines. Every second it exchanges a report with each control-plane
 * machine, and applies changes of the registry to `cluster.json`, the overlay and the load balancer.
 */
import { messageOf } from '../../platform/assert.ts'
import { type StoreClient, StoreError } from '../../store/client/index.ts'
import { CliError } from '../messages/cli-error.ts'
import { isWorker, type MachineRecord, type Registry } from '../definition/cluster-file.ts'
import { openStoreOf } from '../faults/probe-targets.ts'
import type { LoadBalancer } from '../load-balancer/load-balancer.ts'
import { stopPods } from '../network/node-cleanup.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import type { Problem } from '../messages/problem.ts'
import { apiBackendsOf } from '../supervisor/api-endpoint.ts'
import type { RemoteMachines, RemoteState } from '../supervisor/remote-machines.ts'
import { version } from '../version.ts'
import { type MachineClient, machineClientOf } from './machine-client.ts'
import { ensureOverlay } from './overlay.ts'
import { controlPlaneOf, newerRegistry, updateRegistry } from './registry.ts'
import { type MachineReport, Reports } from './reports.ts'

export interface HeartbeatResponse {
  readonly report: MachineReport
  /** Only if it is newer than the caller's. */
  readonly registry?: Registry | undefined
}

const heartbeatMs = 1_000
const heartbeatTimeoutMs = 4_000

export class MachineAgent implements RemoteMachines {
  readonly reports: Reports
  readonly #managed: ManagedCluster
  readonly #endpoint: LoadBalancer
  readonly #client: MachineClient
  /** By machine number: exchanges in flight. An unreachable machine must not delay the others. */
  readonly #exchanges = new Map<number, Promise<void>>()
  #local: Pick<MachineReport, 'observations' | 'etcd'> = { observations: [] }
  #store: StoreClient | undefined
  #newest: Registry | undefined
  #appliedVersion = 0
  #isRemoved = false

  constructor(managed: ManagedCluster, endpoint: LoadBalancer) {
    this.#managed = managed
    this.#endpoint = endpoint
    this.#client = machineClientOf(managed.platform, managed)
    this.reports = new Reports(managed.platform.clock)
  }

  /** Resolves when this machine has a report to give. */
  async start(): Promise<void> {
    const managed = this.#managed
    const onFailure: Problem = {
      code: 'machine-sync-failed',
      severity: 'warning',
      message: 'this machine is out of sync with the cluster',
      fixes: [],
    }
    await this.#observe()
    managed.supervisor.remote = this
    managed.repeat(onFailure, heartbeatMs, () => this.#beat())
    // Heartbeats spread changes too, but the machine that made one may be lost before it sends any.
    if (!isWorker(managed.cluster)) managed.repeat(onFailure, 5 * heartbeatMs, () => this.#readRegistry())
  }

  state(): RemoteState {
    return this.reports.summarize(this.#managed.cluster)
  }

  isReachable(machine: MachineRecord): boolean {
    return this.reports.of(machine) !== undefined
  }

  report(): MachineReport {
    const {
      platform: { clock },
      cluster,
      supervisor,
    } = this.#managed
    return {
      ...this.#local,
      version,
      registryVersion: cluster.registry?.version ?? 0,
      wallMs: clock.wallMs(),
      monotonicMs: clock.monotonicMs(),
      problems: supervisor.localProblems(),
    }
  }

  async forward<T>(machine: MachineRecord, route: string, body: unknown, timeoutMs?: number): Promise<T> {
    const refusal = (found: string) =>
      new CliError({
        code: 'E_OPERATION',
        message: `cannot run the command on machine ${machine.address}`,
        found,
      })
    if (machine.role === 'worker' || isWorker(this.#managed.cluster))
      throw refusal('workers do not send or accept commands; run it there')
    return this.#client.call<T>(machine.address, route, body, timeoutMs).catch((error: unknown) => {
      throw error instanceof CliError ? error : refusal(messageOf(error))
    })
  }

  async changeRegistry(change: (registry: Registry) => Registry): Promise<void> {
    const managed = this.#managed
    this.#store ??= openStoreOf(managed.platform, managed)
    await this.#adopt(await updateRegistry(managed.platform.crypto, this.#store, managed.cluster, change))
  }

  async close(): Promise<void> {
    this.#client.close()
    await Promise.all([...this.#exchanges.values(), this.#store?.close()])
  }

  async #readRegistry(): Promise<void> {
    await this.changeRegistry((registry) => registry).catch((error: unknown) => {
      // An unavailable store is reported as a lost quorum.
      if (!(error instanceof StoreError)) throw error
    })
  }

  async #observe(): Promise<void> {
    const { supervisor } = this.#managed
    const [observations, etcd] = await Promise.all([supervisor.observe(), supervisor.observeEtcd()])
    // Command lines contain the store's token.
    this.#local = {
      etcd,
      observations: observations.map((one) => ({ ...one, view: { ...one.view, args: undefined } })),
    }
  }

  async #beat(): Promise<void> {
    if (this.#isRemoved) return this.#leave()
    await this.#observe()
    const { cluster } = this.#managed
    for (const peer of controlPlaneOf(cluster))
      if (peer.number !== cluster.machine?.number && !this.#exchanges.has(peer.number))
        this.#exchanges.set(
          peer.number,
          this.#exchange(peer).finally(() => this.#exchanges.delete(peer.number)),
        )
    await this.#adopt(this.#newest)
    await this.#connectMachines()
  }

  async #exchange(peer: MachineRecord): Promise<void> {
    const sent = { ...this.report(), offsetMs: -(this.reports.of(peer)?.offsetMs ?? 0) }
    try {
      const { report, registry } = await this.#client.call<HeartbeatResponse>(
        peer.address,
        '/heartbeat',
        sent,
        heartbeatTimeoutMs,
      )
      // The peer read its clock during the round trip. Only a difference beyond that is certain.
      const offsetMs =
        Math.max(0, report.wallMs - this.#managed.platform.clock.wallMs()) +
        Math.min(0, report.wallMs - sent.wallMs)
      this.reports.receive(peer, { ...report, offsetMs })
      this.#newest = newerRegistry(this.#newest, registry)
    } catch (error) {
      // After any other failure, the peer's last report becomes stale.
      if (error instanceof CliError && error.code === 'E_MEMBER_REMOVED') this.#isRemoved = true
    }
  }

  async #adopt(registry: Registry | undefined): Promise<void> {
    const { cluster } = this.#managed
    if (newerRegistry(cluster.registry, registry) === cluster.registry) return
    if (!registry?.machines.some(({ secretDigest }) => secretDigest === cluster.machine?.secretDigest))
      this.#isRemoved = true
    else
      await this.#managed.update((current) => ({
        ...current,
        registry: newerRegistry(current.registry, registry),
      }))
  }

  async #connectMachines(): Promise<void> {
    const { platform, cluster } = this.#managed
    const { version: registryVersion = 0 } = cluster.registry ?? {}
    if (registryVersion === this.#appliedVersion) return
    this.#endpoint.setBackends(apiBackendsOf(cluster))
    await ensureOverlay(platform, cluster)
    this.#appliedVersion = registryVersion
  }

  /** A removed machine must not register its node again, or run pods that have been rescheduled. */
  async #leave(): Promise<never> {
    const { platform, supervisor } = this.#managed
    const running = supervisor.views().filter(({ phase }) => phase !== 'stopped')
    await Promise.all(running.map(({ name }) => supervisor.stopProcess(name)))
    if (running.length > 0) await stopPods(platform, this.#managed)
    throw new CliError({
      code: 'E_MEMBER_REMOVED',
      message: 'it has been removed',
      fixes: [{ command: 'skedia down', why: 'then join again, or delete it with --purge' }],
    })
  }
}
