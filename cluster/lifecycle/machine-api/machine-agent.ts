/**
 * Connects a supervisor to the other machines. Every second it exchanges a report with each control-plane
 * machine, and applies changes of the registry to `cluster.json`, the overlay and the load balancer.
 */
import { messageOf } from '../../../lib/platform/assert.ts'
import { DeadlineExceeded, livenessClock, sleep } from '../../../lib/platform/clock.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { type StoreClient, StoreError } from '../../../store/client/index.ts'
import { CliError, describeError } from '../../../lib/component/cli-error.ts'
import { isWorker, type MachineRecord, type MachineRegistry } from '../../definition/cluster-file.ts'
import { replan } from '../../definition/cluster-plan.ts'
import { openStoreOf } from '../../state/store/open-store.ts'
import { stopPods } from '../../network/node-cleanup.ts'
import { ManagedCluster } from '../../operations/managed-cluster.ts'
import type { ReportedProblem } from '../../../lib/component/problem.ts'
import { readRotation } from '../../state/pki/rotation-file.ts'
import { progressOf } from '../../definition/rotation-goal.ts'
import { memberAddressesOf } from '../../state/store/store-members.ts'
import type { RemoteMachines, RemoteState } from '../../supervisor/remote-machines.ts'
import { version } from '../../version.ts'
import { type MachineClient, machineClientOf } from '../../machines/machine-client.ts'
import { ensureOverlay } from '../../network/overlay.ts'
import {
  controlPlaneOf,
  isSameMachine,
  newerRegistry,
  removedError,
  updateRegistry,
  withRunningMachine,
} from '../../definition/machine-list.ts'
import { type MachineReport, Reports } from '../../machines/reports.ts'

export interface MachineHeartbeatResponse {
  readonly report: MachineReport
  /** Sent only if this registry is newer than the caller's. */
  readonly registry?: MachineRegistry | undefined
}

const heartbeatMs = 1_000
/**
 * The initial timeout of a heartbeat. It doubles each time that it expires, so that a slow machine can finish
 * an exchange.
 */
const heartbeatTimeoutMinMs = 4_000
const heartbeatTimeoutMaxMs = 16_000

export class MachineAgent implements RemoteMachines {
  readonly reports: Reports
  readonly #managed: ManagedCluster
  readonly #client: MachineClient
  readonly #startedMs: number
  /** By machine number: exchanges in flight. An unreachable machine must not delay the others. */
  readonly #exchanges = new Map<number, Promise<void>>()
  #local: Pick<MachineReport, 'observations' | 'etcd'> = { observations: [] }
  /** The current timeout of a heartbeat, by machine number. */
  readonly #timeoutsMs = new Map<number, number>()
  #store: { readonly key: string; readonly client: StoreClient } | undefined
  #noting: Promise<void> | undefined
  #newest: MachineRegistry | undefined
  #appliedVersion = 0
  #isUnlisted = false
  /** The machine that has refused a heartbeat because this machine was removed from the cluster. */
  #remover: MachineRecord | undefined

  constructor(managed: ManagedCluster) {
    this.#managed = managed
    this.#startedMs = managed.platform.clock.wallMs()
    this.#client = machineClientOf(managed.platform, managed)
    this.reports = new Reports(livenessClock(managed.platform.clock))
  }

  /**
   * Exchanges one report with each control-plane machine that responds. A machine thus learns of its own
   * removal before it starts a member of an abandoned store. @throws CliError E_MEMBER_REMOVED
   */
  async greet(): Promise<void> {
    await this.#observe()
    this.#exchangeAll()
    await Promise.all(this.#exchanges.values())
    await this.adopt(this.#newest)
    await this.#requireListed()
  }

  startHeartbeats(): void {
    const managed = this.#managed
    const onFailure: ReportedProblem = {
      code: 'machine-sync-failed',
      severity: 'warning',
      message: 'this machine is out of sync with the cluster',
      fixes: [],
    }
    managed.supervisor.connect(this)
    managed.supervisor.addProblemSource(() => {
      if (!managed.cluster.isRemoved) return []
      const removal = removedError(managed.cluster)
      return [{ ...onFailure, message: describeError(removal), fixes: removal.fixes }]
    })
    const clock = livenessClock(managed.platform.clock)
    managed.repeat(onFailure, heartbeatMs, () => this.#beat(), clock)
    // Heartbeats spread changes of the registry too, but the machine that made a change may fail before its
    // next heartbeat.
    if (!isWorker(managed.cluster))
      managed.repeat(onFailure, 5 * heartbeatMs, () => this.#readRegistry(), clock)
  }

  state(): RemoteState {
    return this.reports.summarize(this.#managed.cluster)
  }

  reachable(): readonly number[] {
    return this.reports.reachable()
  }

  report(): MachineReport {
    const {
      platform: { clock },
      cluster,
      supervisor,
    } = this.#managed
    const rotation = readRotation(this.#managed.platform.files, this.#managed.dir)
    return {
      ...this.#local,
      rotation: rotation && progressOf(rotation),
      version,
      startedMs: this.#startedMs,
      isRebuilding: this.#managed.journal.entries().some(({ intent }) => intent.kind === 'rebuild'),
      registryVersion: cluster.registry?.version ?? 0,
      wallMs: clock.wallMs(),
      monotonicMs: clock.monotonicMs(),
      problems: supervisor.localProblems(),
      impairments: supervisor.faults.impairments(),
      unheard: this.reports.unheard(cluster),
    }
  }

  async forward<T>(machine: MachineRecord, route: string, body: unknown, timeoutMs?: number): Promise<T> {
    const refusal = (found: string) =>
      new CliError({
        code: 'E_OPERATION',
        message: `cannot run the command on machine ${machine.address}`,
        found,
        fixes: [{ command: 'skedia status', why: `on ${machine.address}` }],
      })
    if (machine.role === 'worker' || isWorker(this.#managed.cluster))
      throw refusal('workers do not send or accept commands; run it there')
    const ended = new AbortController()
    const call = this.#client.call<T>(machine.address, route, body, { timeoutMs, signal: ended.signal })
    try {
      return await Promise.race([call, this.#lossOf(machine, ended.signal)])
    } catch (error) {
      throw error instanceof CliError ? error : refusal(messageOf(error))
    } finally {
      ended.abort()
    }
  }

  /** A connection to a machine that has lost power stays open, so only its heartbeats show the loss. */
  async #lossOf(machine: MachineRecord, signal: AbortSignal): Promise<never> {
    const { startedMs } = this.reports.of(machine) ?? {}
    for (;;) {
      await sleep(this.#managed.platform.clock, heartbeatTimeoutMinMs, signal)
      const report = this.reports.of(machine)
      if (report === undefined) throw new Error('it is unreachable')
      if (report.startedMs !== (startedMs ?? report.startedMs)) throw new Error('it has restarted')
    }
  }

  async announce(): Promise<void> {
    const inFlight = () =>
      Promise.all(
        this.reachable()
          .map((number) => this.#exchanges.get(number))
          .filter(isDefined),
      )
    await this.#observe()
    await inFlight()
    this.#exchangeAll()
    await inFlight()
    await this.#requireListed()
  }

  async sendRegistry(timeoutMs: number): Promise<void> {
    const { cluster } = this.#managed
    const peers = controlPlaneOf(cluster).filter(({ number }) => this.reachable().includes(number))
    const body = { registry: cluster.registry }
    const send = ({ address }: MachineRecord) =>
      this.#client.call(address, '/registry', body, { timeoutMs }).catch((error: unknown) => {
        this.#managed.note(
          `machine ${address} learns of the change with its next heartbeat: ${describeError(error)}`,
        )
      })
    await Promise.all(peers.map(send))
  }

  async changeRegistry(
    change: (registry: MachineRegistry) => MachineRegistry,
    timeoutMs?: number,
  ): Promise<void> {
    const { platform, cluster } = this.#managed
    // Replace the client when the members change. A client for the old members could reach the store that a
    // recovery has abandoned.
    const key = JSON.stringify([cluster.token, memberAddressesOf(cluster)])
    if (this.#store?.key !== key) {
      const obsolete = this.#store
      this.#store = { key, client: openStoreOf(platform, this.#managed) }
      await obsolete?.client.close()
    }
    const registry = await updateRegistry(platform.crypto, this.#store.client, cluster, { change, timeoutMs })
    if (this.#managed.cluster.token === cluster.token) await this.adopt(registry)
  }

  /**
   * Records in the background that a machine runs at this address. If that fails, the machine's next
   * heartbeat causes another attempt.
   */
  noteContact(machine: MachineRecord): void {
    const { registry } = this.#managed.cluster
    if (registry === undefined || withRunningMachine(registry, machine) === registry || this.#noting) return
    this.#noting = Promise.allSettled([
      this.changeRegistry((current) => withRunningMachine(current, machine)),
    ]).then(() => {
      this.#noting = undefined
    })
  }

  async close(): Promise<void> {
    this.#client.close()
    await Promise.all([...this.#exchanges.values(), this.#store?.client.close(), this.#noting])
  }

  async #readRegistry(): Promise<void> {
    const { machine, isRemoved } = this.#managed.cluster
    if (machine === undefined || isRemoved) return
    await this.changeRegistry((registry) => withRunningMachine(registry, machine)).catch((error: unknown) => {
      // An unavailable store is reported as a lost quorum.
      if (!(error instanceof StoreError)) throw error
    })
  }

  get #isRemoved(): boolean {
    return this.#isUnlisted || this.#remover !== undefined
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
    this.#exchangeAll()
    await this.adopt(this.#newest)
    await this.#connectMachines()
  }

  #exchangeAll(): void {
    const { cluster } = this.#managed
    for (const peer of controlPlaneOf(cluster))
      if (peer.number !== cluster.machine?.number && !this.#exchanges.has(peer.number))
        this.#exchanges.set(
          peer.number,
          this.#exchange(peer).finally(() => this.#exchanges.delete(peer.number)),
        )
  }

  async #exchange(peer: MachineRecord): Promise<void> {
    const { address, sinceVersion } = this.#managed.cluster.machine ?? {}
    const sent = {
      ...this.report(),
      address,
      sinceVersion,
      offsetMs: -(this.reports.of(peer)?.offsetMs ?? 0),
    }
    const timeoutMs = this.#timeoutsMs.get(peer.number) ?? heartbeatTimeoutMinMs
    try {
      const { report, registry } = await this.#client.call<MachineHeartbeatResponse>(
        peer.address,
        '/heartbeat',
        sent,
        { timeoutMs },
      )
      this.#timeoutsMs.set(peer.number, Math.max(heartbeatTimeoutMinMs, 0.9 * timeoutMs))
      // The peer read its clock at some time between this machine's request and now, so only the part of the
      // offset outside that interval is certain.
      const offsetMs =
        Math.max(0, report.wallMs - this.#managed.platform.clock.wallMs()) +
        Math.min(0, report.wallMs - sent.wallMs)
      this.reports.receive(peer, { ...report, offsetMs })
      this.#newest = newerRegistry(this.#newest, registry)
    } catch (error) {
      // After any other failure, the peer's last report becomes stale.
      if (error instanceof DeadlineExceeded)
        this.#timeoutsMs.set(peer.number, Math.min(heartbeatTimeoutMaxMs, 2 * timeoutMs))
      // Ignore the refusal if a recovery on this machine has replaced the registry since the heartbeat was
      // sent.
      const isCurrent = sent.registryVersion === this.#managed.cluster.registry?.version
      if (error instanceof CliError && error.code === 'E_MEMBER_REMOVED' && isCurrent) this.#remover = peer
    }
  }

  /**
   * Adopts a newer registry. If the new registry does not list this machine, the machine leaves the cluster.
   */
  async adopt(registry: MachineRegistry | undefined): Promise<void> {
    const { cluster } = this.#managed
    if (newerRegistry(cluster.registry, registry) === cluster.registry) return
    if (registry?.machines.some((one) => isSameMachine(one, cluster.machine)))
      return this.#managed.update((current) =>
        replan(current, { registry: newerRegistry(current.registry, registry) }),
      )
    this.#isUnlisted = true
    this.#newest = registry
    await this.#leave().catch(() => {}) // `#beat` repeats it
  }

  async #connectMachines(): Promise<void> {
    const { platform, cluster } = this.#managed
    const { version: registryVersion = 0 } = cluster.registry ?? {}
    if (registryVersion === this.#appliedVersion) return
    await ensureOverlay(platform, cluster)
    this.#appliedVersion = registryVersion
  }

  /**
   * A removed machine must not register its node again, run pods that have been rescheduled, or form a quorum
   * of an abandoned store.
   */
  async #leave(): Promise<void> {
    const managed = this.#managed
    const { platform, supervisor } = managed
    const running = supervisor.views().filter(({ phase }) => phase !== 'stopped')
    await Promise.all(running.map(({ name }) => supervisor.stopProcess(name)))
    // Keep the machines that are known to be in the cluster, so that `status` can say where to join again.
    const known = this.#remover ? [this.#remover] : (this.#newest?.machines ?? [])
    if (!managed.cluster.isRemoved)
      await managed.update((current) => {
        const { registry, machine } = current
        if (registry === undefined) return current
        const machines = [...known.filter(({ number }) => number !== machine.number), machine]
        return replan(current, { isRemoved: true, registry: { ...registry, machines } })
      })
    if (running.length > 0) await stopPods({ ...platform, log: managed.supervisor.log }, managed)
  }

  /** Leaves the cluster if this machine has been removed. @throws CliError E_MEMBER_REMOVED in that case */
  async #requireListed(): Promise<void> {
    if (!this.#isRemoved) return
    await this.#leave()
    throw removedError(this.#managed.cluster)
  }
}
