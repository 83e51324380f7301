/** Checks that a cluster works as well as before after each event of its life. See `README.md`. */
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { jobs } from '../../../lib/api/batch/job.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { services } from '../../../lib/api/core/service.ts'
import type { ClusterStatus } from '../../../cluster/supervisor/cluster-status.ts'
import { undoActions } from '../../../lib/faults/actions.ts'
import { describeFault, type Fault, type FaultEffect, type Injection } from '../../../lib/faults/fault.ts'
import type { Random } from '../../../lib/platform/random.ts'
import { CommandClaims } from './claims.ts'
import { isImpairment } from './events.ts'
import { checkDuties, PodHistory } from './duties.ts'
import { LifeLedger } from './ledger.ts'
import { checkLeftovers } from './leftovers.ts'
import type { LifeMachine, LifeSite } from './machine.ts'
import { differs, LifeViolation, LifeObserver } from './observer.ts'
import { LifeOperator } from './operator.ts'
import { checkTolerance } from './tolerance.ts'
import * as workload from './workload.ts'

type Perform = (operation: FaultEffect<'operation'>) => Promise<void>

export class Life<M extends LifeMachine = LifeMachine> {
  readonly observer: LifeObserver<M>
  readonly ledger: LifeLedger
  readonly operator: LifeOperator
  readonly injections: Injection[] = []
  readonly #claims: CommandClaims
  readonly #random: Random
  readonly log: (line: string) => void
  readonly #history = new PodHistory()
  #round = 0
  /**
   * One new pod for each node, which shows that the node accepts pods. The next event hits these pods while
   * they terminate.
   */
  #newcomers: readonly string[] = []

  constructor(site: LifeSite<M>, random: Random, log: (line: string) => void) {
    this.observer = new LifeObserver(site, log)
    this.ledger = new LifeLedger(this.observer)
    this.#claims = new CommandClaims(this.observer, this.ledger)
    this.operator = new LifeOperator(this.observer, this.ledger, this.#claims)
    this.#random = random
    this.log = log
  }

  /** Creates the cluster and its workload. @throws LifeViolation */
  async begin(machine: M, ...flags: readonly string[]): Promise<void> {
    const { observer } = this
    const { isOk, advice } = await machine.skedia('up', ...flags)
    if (!isOk) throw new LifeViolation('the advice works', `skedia up failed: ${JSON.stringify(advice)}`)
    if (observer.site.withStore) return
    await observer.eventually('no difference', 'the workload', async () => {
      await observer.create(configMaps, workload.sampleConfigMapOf('first'))
      await observer.create(secrets, workload.sampleSecretOf('first'))
      await observer.create(services, workload.databaseService)
      await observer.create(statefulSets, workload.database)
      await observer.create(deployments, workload.bystanders)
      await observer.shell(workload.survivor)
    })
  }

  /**
   * Plays a round: starts new work, injects the overlapping events, waits for the recovery, and runs all
   * oracles.
   * @throws LifeViolation
   */
  async suffer(round: readonly Fault[], perform?: Perform): Promise<void> {
    const { observer, operator, ledger } = this
    const { clock } = observer.machine.platform
    const hasPods = !observer.site.withStore
    this.#round += 1
    if (hasPods) await workload.pushImage(observer.machine, this.#round)
    const stores = hasPods ? ledger.storesOf(this.#round) : []
    const concurrent = round[0]?.when === 'stored' ? [] : stores
    const work = Promise.allSettled([hasPods && this.#startVisitors(), ...concurrent.map((store) => store())])
    for (const event of round) {
      this.log(`round ${this.#round} ${describeFault(event)}`)
      await observer.sleep(event.atMs)
      // Finish the work first. These events copy a directory and put the copy back later, so whatever is
      // stored in between would rightly be lost.
      if (event.kind === 'old-copy' || event.kind === 'move-directory') await work
      // Vary which kind of file is stored last, because the sync of a later file could hide a missing sync.
      if (event.when === 'stored') {
        const first = this.#random.int(Math.max(1, stores.length))
        for (const store of [...stores.slice(first), ...stores.slice(0, first)]) await store()
      }
      const startMs = clock.monotonicMs()
      const targets = await this.#inject(event, perform)
      const isStopped = observer.machine.processes().every(({ name }) => name !== 'supervisor')
      // After a command is refused because the cluster is stopped, the user starts the cluster. Otherwise the
      // rest of the round would hit nothing.
      if (isStopped && targets.length === 0 && observer.site.machines.length === 1)
        await operator.run(observer.machine.address, ['up'])
      await observer.sleep(event.durationMs)
      this.injections.push({ fault: event, targets, startMs, endMs: clock.monotonicMs() })
    }
    // Skip the check after an operation, which stops processes on purpose. `status` then names only the
    // operation.
    if (round.every(({ kind }) => !['operation', 'rotate', 'upgrade'].includes(kind)))
      await this.#claims.checkStatus()
    const status = await this.settle()
    await work
    await checkTolerance(observer, ledger, status)
    await operator.recover()
    this.#claims.knowsAllFaults = true
    if (hasPods) await this.#checkStatus(status)
    await operator.endFaults()
    if (hasPods) await this.#checkPods()
  }

  /** Follows the advice until the cluster is healthy, and then checks its store. @throws LifeViolation */
  async settle(): Promise<ClusterStatus> {
    const { observer, operator, ledger } = this
    // No advice can end an isolation or a pause, so the operator ends them unprompted.
    await operator.endFaults((kind) => kind === 'isolate' || kind === 'pause')
    const status = await operator.recover()
    this.log('status shows ✓')
    await observer.eventually(
      'status is true',
      'a true ✓',
      async () => this.#claims.findUnnamed(status),
      5000,
    )
    await observer.eventually(
      'status is true',
      'a write',
      async () => !(await ledger.write()) && 'it fails',
      10_000,
    )
    await observer.eventually('nothing lost', 'the data', () => ledger.checkWrites())
    await observer.site.check?.()
    return status
  }

  /** Injects one event, and returns the names of the targets that it has hit. */
  async #inject(event: Fault, perform: Perform | undefined): Promise<readonly string[]> {
    const { observer, operator, ledger } = this
    const { machine } = observer
    if (isImpairment(event)) return this.#claims.impair(event)
    const command = commandOf(event)
    if (command)
      return operator.run(machine.address, command).then(({ isOk }) => (isOk ? [event.target] : []))
    if (event.kind !== 'firewall') this.#claims.knowsAllFaults = false
    if (
      ['kill', 'stop'].includes(event.kind) &&
      !machine.processes().some(({ name }) => name === event.target)
    )
      return []
    // The store may fork if a member is reverted to an old copy while another member is down. The reverted
    // member forgets writes that had a majority only because of it.
    if (event.kind === 'old-copy' && event.when) ledger.forkRevision = ledger.highestRevision
    await (event.kind === 'operation' && perform ? perform(event) : operator.suffer(machine, event))
    return [event.target]
  }

  async #checkPods(): Promise<void> {
    const { observer } = this
    await observer.eventually('no difference', 'the pods', () => this.#history.check(observer))
    await checkDuties(observer, `round-${this.#round}`, this.#random)
    await this.ledger.checkFiles(this.#newcomers[0] ?? '', this.#recentImages)
    await this.#endVisitors()
    await observer.eventually('no difference', 'the pods', () => this.#history.check(observer))
    await checkLeftovers(observer)
  }

  get #recentImages(): readonly number[] {
    const images = this.ledger.rounds.image
    return [...new Set([...images.slice(0, 1), ...images.slice(-1)])]
  }

  /** The oracle "`status` is true": a new pod runs on every node, and writes survive the promised loss. */
  async #checkStatus({ members, toleratesLosing }: ClusterStatus): Promise<void> {
    const { observer } = this
    const first = this.#random.int(members.length)
    const lost = [...members, ...members].slice(first, first + toleratesLosing).map(({ name }) => name)
    for (const name of lost) await observer.machine.skedia('kill', name, '--no-measure')
    this.#newcomers = observer.nodes.map((node) => `newcomer-${this.#round}-${node}`)
    for (const [at, name] of this.#newcomers.entries()) {
      const pod = workload.newcomerOf(name, observer.nodes[at] ?? '', this.#recentImages)
      const runs = async () => {
        await observer.create(pods, pod)
        const found = await observer.pod(name)
        return !isPodReady(found) && JSON.stringify(found.status)
      }
      await observer.eventually(
        'status is true',
        `a new pod without ${lost.join(' and ') || 'a loss'}`,
        runs,
        60_000,
      )
    }
    for (const name of lost) await observer.machine.skedia('start', name)
    if (lost.length > 0) await this.operator.recover()
  }

  async #startVisitors(): Promise<void> {
    const { observer } = this
    const { pulling, initializing, job } = workload.visitorsOf(this.#round)
    await Promise.all([
      ...this.#newcomers.map((name) => observer.all(pods).delete(name)),
      ...[pulling, initializing].map((pod) => observer.create(pods, pod)),
      observer.create(jobs, job),
    ])
  }

  /** Waits until the round's pods run and its Job has finished. Then deletes all but the newest. */
  async #endVisitors(): Promise<void> {
    const { observer } = this
    const round = this.#round
    const { pulling, initializing, job } = workload.visitorsOf(round)
    const arrive = async () => {
      await observer.create(jobs, job)
      for (const pod of [pulling, initializing]) {
        await observer.create(pods, pod)
        const { metadata, status } = await observer.pod(pod.metadata?.name ?? '')
        // Delete an evicted pod, to create it again. A node that is short of disk evicts pods, and rejects
        // new ones.
        if (status.reason === 'Evicted') await observer.all(pods).delete(metadata.name)
        await observer.shell(metadata.name)
      }
      const marker = await (await observer.shell(`pulling-${round}`)).read('/marker')
      const { status } = await observer.all(jobs).get(`job-${round}`)
      return differs(marker, workload.markerOf('pulled', round)) ?? differs(status.succeeded, 1)
    }
    await observer.eventually('no difference', 'the pods that the event has hit', arrive, 360_000)
    await observer.eventually('no difference', 'the deletion of pods', async () => {
      await observer.all(jobs).deleteCollection({ propagationPolicy: 'Background' })
      const stays = ({
        metadata: { name, labels },
        status,
      }: {
        metadata: { name: string; labels?: Record<string, string> }
        status?: { phase?: string }
      }) => this.#newcomers.includes(name) || (labels?.['app'] !== undefined && status?.phase !== 'Failed')
      const others = (await observer.all(pods).list()).items.filter((pod) => !stays(pod))
      for (const { metadata } of others)
        if (!metadata.deletionTimestamp) await observer.all(pods).delete(metadata.name)
      return others.map(({ metadata }) => `${metadata.name} is left`).join(', ')
    })
  }
}

/** The arguments of `skedia`, if the event is a fault command. */
function commandOf(event: Fault): readonly string[] | undefined {
  const { target } = event
  if (event.kind === 'split') return ['cut', target, '--from', event.from.join(), '--no-measure']
  if (event.kind !== 'command') return undefined
  if (event.action === 'heal-all') return ['heal', 'all']
  if (event.action === 'power-off') return ['kill', target, '--power-off', '--no-measure']
  return [event.action, target, ...(event.action in undoActions ? ['--no-measure'] : [])]
}
