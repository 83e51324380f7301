/** The machines of one run as the operator reaches them, and the oracles on what they advise and do. */
import { type ClusterFile, isWorker, readClusterFile } from '../../../cluster/definition/cluster-file.ts'
import { openStoreOf } from '../../../cluster/store/open-store.ts'
import { defaultBasePort } from '../../../cluster/host/ports.ts'
import { withStoreMember } from '../../../cluster/store/admin-clients.ts'
import { Journal } from '../../../cluster/directory/journal.ts'
import { membersOf } from '../../../cluster/store/store-members.ts'
import { defined } from '../../../platform/assert.ts'
import type { Address } from '../../../platform/network.ts'
import { type Outcome, type Site, tendOnce } from '../../operator/advice.ts'
import type { Simulation } from '../simulation.ts'
import { runCommand } from './commands.ts'
import { runComponent, standIns } from './components.ts'
import type { StepFault } from './faults.ts'
import { clusterDirectory as dir, Host } from './host.ts'
import { Lan } from './lan.ts'
import { Ledger } from './ledger.ts'

const commandMaxMs = 15 * 60_000
const roundsMax = 40
const roundPauseMs = 3_000

export class SimSite implements Site {
  readonly simulation: Simulation
  readonly ledger: Ledger
  /** Those that have not been destroyed. */
  hosts: readonly Host[] = []
  fault: StepFault | undefined
  /** Whether the run has destroyed the data of so many members that no quorum can return. */
  isMajorityLost = false
  /** The steps of operations since the cluster was last healthy. */
  steps: { readonly host: Host; readonly step: string }[] = []
  /** The newest backup, which is on every machine that needs it, and the last revision that it must have. */
  backup: { readonly bytes: Uint8Array; readonly revision: number } | undefined
  readonly #lan: Lan
  readonly #destroyed: string[] = []
  #addresses = 0

  constructor(simulation: Simulation) {
    this.simulation = simulation
    this.ledger = new Ledger(simulation)
    this.#lan = new Lan(simulation.world)
  }

  newAddress(): string {
    return `192.0.2.${++this.#addresses}`
  }

  addHost(): Host {
    const host = new Host({
      world: this.simulation.world,
      lan: this.#lan,
      address: this.newAddress(),
      run: (_host, process, args) => runComponent(process, args, standIns(this.ledger)),
      apiserverFor: (from) => this.#apiserverFor(from),
      onStep: (process, at, step) => {
        this.steps.push({ host: at, step })
        this.fault?.onStep(process, at)
      },
      onChange: (process, at) => this.fault?.onChange(process, at),
    })
    host.machine.clock.wallOffsetMs = this.hosts[0]?.machine.clock.wallOffsetMs ?? 0
    this.hosts = [...this.hosts, host]
    return host
  }

  destroy(host: Host): void {
    host.cutPower()
    this.#destroyed.push(host.address)
    this.hosts = this.hosts.filter((other) => other !== host)
  }

  /** The disk of a machine, without a process. */
  storageOf({ machine }: Host) {
    const operator = { name: 'operator', isAlive: true, isPaused: false }
    return { disk: machine.disk.view(operator), files: machine.files.view(operator) }
  }

  definitionOf(host: Host): ClusterFile | undefined {
    return readClusterFile(this.storageOf(host).files, dir)
  }

  /** A machine that lost power early in its `join` has no cluster. */
  enrolled(): readonly Host[] {
    return this.hosts.filter((host) => this.#isEnrolled(host))
  }

  controlPlane(): readonly Host[] {
    return this.hosts.filter((host) => this.definitionOf(host)?.token !== undefined)
  }

  /** The operator asks only machines that have been part of the cluster, or that its advice names. */
  machines(): readonly string[] {
    return this.hosts.map(({ address }) => address)
  }

  async run(machine: string, args: readonly string[]): Promise<Outcome> {
    const { world } = this.simulation
    const host = defined(
      this.hosts.find(({ address }) => address === machine),
      `the machine ${machine}`,
    )
    if (args[0] === 'status' && !this.#isEnrolled(host)) return { isOk: true, advice: [] }
    if (args[0] !== 'status') world.log(machine, 'operator', `skedia ${args.join(' ').slice(0, 80)}`)
    if (args.includes('--restore')) this.#provideBackup(host)
    const deadline = this.simulation.outside.clock.setTimer(commandMaxMs, () =>
      this.simulation.violate('liveness', `skedia ${args[0]} on ${machine} does not end`),
    )
    const outcome = await runCommand(host, args, {
      onNote: (note) => {
        world.log(machine, 'output', note)
        this.repair(machine, note.split(' · ')[1] ?? '')
      },
      onConfirmed: (waiver) => this.ledger.waive(waiver),
    })
    deadline.cancel()
    // Refusals that redirect a recovery to another machine are the user's own choice.
    const isRecoveryAdvised = outcome.advice
      .flat()
      .some(({ command, why }) => command.startsWith('skedia recover') && !why)
    if (isRecoveryAdvised && args[0] !== 'recover' && !this.isMajorityLost)
      this.simulation.violate(
        'advice',
        `skedia ${args[0]} on ${machine} advises a recovery, although a quorum may exist`,
      )
    return outcome
  }

  isPermanentlyLost(subject: string): boolean {
    return this.#destroyed.includes(subject)
  }

  valueOf(placeholder: string, machine: string): string | undefined {
    return { IP: machine, FILE: this.backup && backupPath }[placeholder]
  }

  repair(machine: string, command: string): void {
    const host = this.hosts.find(({ address }) => address === machine)
    if (host && command.startsWith('df -h')) host.machine.disk.faults.freeBytes = undefined
  }

  /** Follows the advice until the cluster is healthy, and then checks its data and members. */
  async settle(): Promise<void> {
    const { simulation } = this
    for (let round = 0; !((await tendOnce(this)) && this.#isIdle() && (await tendOnce(this))); round += 1) {
      if (round === roundsMax)
        return simulation.violate('liveness', `the cluster is unhealthy after ${roundsMax} rounds of advice`)
      await simulation.sleep(roundPauseMs)
    }
    const count = this.ledger.length
    await simulation.eventually('a write', 10_000, () =>
      this.ledger.length > count ? undefined : 'none is acknowledged',
    )
    await this.#check()
    this.isMajorityLost = false
    this.steps = []
  }

  async #check(): Promise<void> {
    const definitions = this.controlPlane().map((host) => defined(this.definitionOf(host), 'cluster.json'))
    const [host, cluster] = [
      defined(this.controlPlane()[0], 'a control plane'),
      defined(definitions[0], 'cluster.json'),
    ]
    if (definitions.some(({ token }) => token !== cluster.token))
      return this.simulation.violate('one store', 'healthy machines belong to different stores')
    const { platform, end } = host.start('checker')
    const listed = await withStoreMember(platform, { cluster, dir }, async ({ members }) => members)
    const [voters, expected] = [
      listed.map(({ name, isLearner }) => (isLearner ? `${name}?` : name)),
      membersOf(cluster).map(({ name }) => name),
    ]
    if (voters.toSorted().join() !== expected.toSorted().join())
      this.simulation.violate(
        'membership',
        `the store has the members ${voters.join(' ')}, and cluster.json ${expected.join(' ')}`,
      )
    const firstRevision = Math.max(
      this.#firstRevision,
      ...definitions.map(({ membership }) => membership?.firstRevision ?? 0),
    )
    this.#firstRevision = firstRevision
    await this.ledger.check(openStoreOf(platform, { cluster, dir }), firstRevision)
    end(0)
  }

  #firstRevision = 0

  #isEnrolled(host: Host): boolean {
    return this.definitionOf(host) !== undefined
  }

  #isIdle(): boolean {
    return this.enrolled().every((host) => new Journal(this.storageOf(host), dir).entries().length === 0)
  }

  #provideBackup(host: Host): void {
    const { bytes, revision } = defined(this.backup, 'a backup')
    const { faults } = host.machine.disk
    const { freeBytes } = faults
    faults.freeBytes = undefined
    this.storageOf(host).disk.replaceFile(backupPath, bytes)
    faults.freeBytes = freeBytes
    this.ledger.waive({ keptRevision: revision, warnsOfOldStore: this.controlPlane().length > 1 })
  }

  /** As the load balancer chooses: one on this machine, or else any. */
  #apiserverFor(from: Host): Address {
    for (const host of [from, ...this.hosts]) {
      const cluster = this.definitionOf(host)
      const running = host.processes().find(({ name }) => /^a\d/.test(name))
      if (cluster === undefined || isWorker(cluster) || running === undefined) continue
      const port = defaultBasePort + (cluster.machine ? 1 : Number(running.name.slice(1)))
      return { host: cluster.machine?.address ?? '127.0.0.1', port }
    }
    return { host: '127.0.0.1', port: defaultBasePort + 1 }
  }
}

export const backupPath = '/backups/newest.tar'
