/**
 * The oracle "the advice works": a simulated administrator follows only the advice that Skedia prints, until
 * `status` shows ✓.
 */
import { clusterPaths } from '../../../cluster/definition/cluster-file.ts'
import type { ClusterStatus } from '../../../cluster/supervisor/cluster-status.ts'
import type { FaultKind, UntimedFault } from '../../../lib/faults/fault.ts'
import type { Undo } from '../../../lib/faults/target.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import type { ReportedProblem } from '../../../lib/component/problem.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { type CommandReply, type AdviceSite, tendOnce } from './advice.ts'
import type { CommandClaims } from './claims.ts'
import type { LifeLedger } from './ledger.ts'
import { type LifeMachine, userDirectory } from './machine.ts'
import { injectInto } from './machine-target.ts'
import { LifeViolation, type LifeObserver } from './observer.ts'

const oracle = 'the advice works'

/** For each kind of lasting fault, the printed command that makes the operator end the fault. */
const remedies: Partial<Record<FaultKind, RegExp>> = {
  'full-disk': /^df -h /,
  'no-inodes': /^df -i /,
  'read-only-disk': /^dmesg/,
  'absent-disk': /^mount /,
  firewall: /^nft list/,
  'full-store': /^kubectl delete …/,
}

/** The deadlines of a recovery. A node's pressure condition outlasts its cause by five minutes. */
const recoveryMs = { withPods: 480_000, withoutPods: 120_000 }
const backupPath = `${userDirectory}/newest.tar`

export class LifeOperator implements AdviceSite {
  /** The addresses of the machines that were destroyed. */
  readonly destroyed: string[] = []
  /** Whether so many members have lost their data that no quorum can return. */
  isMajorityLost = false
  /** The newest backup, and the last revision that it must have. */
  backup: { readonly bytes: Uint8Array; readonly revision: number } | undefined
  readonly #observer: LifeObserver
  readonly #ledger: LifeLedger
  readonly #claims: CommandClaims
  readonly #lasting = new Set<{
    readonly machine: LifeMachine
    readonly kind: FaultKind
    readonly undo: Undo
  }>()
  /** The pids of supervisors that were sent SIGTERM. Their `status` shows ✓ until they stop a process. */
  readonly #stopping = new Map<LifeMachine, number>()
  #status: ClusterStatus | undefined
  #complaint = ''

  constructor(observer: LifeObserver, ledger: LifeLedger, claims: CommandClaims) {
    this.#claims = claims
    this.#observer = observer
    this.#ledger = ledger
  }

  /** Injects a fault. It lasts until the advice names it, or until `endFaults`. */
  async suffer(machine: LifeMachine, fault: UntimedFault): Promise<void> {
    const pid = fault.kind === 'stop' && fault.target === 'supervisor' ? supervisorPidOf(machine) : undefined
    if (pid !== undefined) this.#stopping.set(machine, pid)
    const undo = await injectInto(this.#observer, machine, fault)
    if (undo) this.#lasting.add({ machine, kind: fault.kind, undo })
    // After a reboot, another supervisor can get the same pid.
    this.#forgetStopped()
  }

  #forgetStopped(): void {
    for (const [machine, pid] of this.#stopping)
      if (supervisorPidOf(machine) !== pid) this.#stopping.delete(machine)
  }

  async endFaults(isChosen: (kind: FaultKind, machine: LifeMachine) => boolean = () => true): Promise<void> {
    for (const fault of this.#lasting)
      if (isChosen(fault.kind, fault.machine) && this.#lasting.delete(fault)) await fault.undo()
  }

  /**
   * Follows the advice until every machine shows ✓ and has no unfinished operation or stop.
   * @throws LifeViolation
   */
  async recover(): Promise<ClusterStatus> {
    const observer = this.#observer
    const hasJournal = ({ platform, root, dir }: LifeMachine) =>
      platform.files.exists(root + clusterPaths(dir).journal)
    const isIdle = () => {
      this.#forgetStopped()
      return this.#stopping.size === 0 && !observer.enrolled.some(hasJournal)
    }
    const tend = async () => {
      // Ask for the status a second time if an operation could end during the first request, or if the ✓
      // depends on other machines' heartbeats.
      const isFinal = observer.site.machines.length === 1 && isIdle()
      const isHealthy = (await tendOnce(this)) && isIdle() && (isFinal || (await tendOnce(this)))
      return !isHealthy && `${this.#complaint}.`
    }
    const withinMs = observer.site.withStore ? recoveryMs.withoutPods : recoveryMs.withPods
    await observer.eventually(
      oracle,
      'a healthy cluster',
      tend,
      withinMs,
      observer.site.isTimeVirtual ? 3000 : 1000,
    )
    this.isMajorityLost = false
    return defined(this.#status, 'a status')
  }

  machines(): readonly string[] {
    return this.#observer.site.machines.map(({ address }) => address)
  }

  async run(address: string, args: readonly string[]): Promise<CommandReply> {
    const observer = this.#observer
    const machine = defined(
      observer.site.machines.find((one) => one.address === address),
      `the machine ${address}`,
    )
    if (args[0] === 'status' && !observer.definitionOf(machine)) return { isOk: true, advice: [] }
    if (this.backup && args.includes('--restore')) {
      machine.provide(backupPath, this.backup.bytes)
      this.#ledger.waiver = {
        keptRevision: this.backup.revision,
        warnsOfOldStore: observer.controlPlane.length > 1,
      }
    }
    const outcome = await this.#claims.run(machine, args)
    // Ignore a shortage of CPU, which the machine that runs the test may really have.
    const problems = outcome.status?.problems.filter(({ code }) => code !== 'cpu-shortage')
    const advice = problems?.map((problem) => this.#choose(problem)) ?? outcome.advice
    // Do not count a refusal that only redirects a recovery to another machine, because it was the user who
    // chose to recover.
    const advisesRecovery = advice
      .flat()
      .some(({ command, why }) => command.includes('skedia recover') && !why)
    if (advisesRecovery && args[0] !== 'recover' && !this.isMajorityLost)
      throw new LifeViolation(
        oracle,
        `skedia ${args[0]} on ${address} advises a recovery, although a quorum may exist`,
      )
    if (advice.length > 0)
      this.#complaint = problems?.map(({ message }) => message).join('; ') ?? JSON.stringify(advice)
    this.#status = outcome.status ?? this.#status
    return { ...outcome, advice }
  }

  /**
   * The fixes to follow for a problem. A fork has one sequence of fixes for each history, so choose one
   * sequence.
   * @throws LifeViolation
   */
  #choose({ code, message, fixes }: ReportedProblem): ReportedProblem['fixes'] {
    if (code === 'member-link-blocked') sometimes('life: status reports a firewall')
    if (code !== 'member-forked') return fixes
    const { forkRevision } = this.#ledger
    if (!Number.isFinite(forkRevision)) throw new LifeViolation('status is true', `a false alarm: ${message}`)
    sometimes('life: status reports a fork')
    const purposes = fixes.map(({ why }) => why?.split(',')[0])
    return fixes.filter((_, at) => purposes[at] === purposes.at(-(forkRevision % 2)))
  }

  isPermanentlyLost(subject: string): boolean {
    return this.destroyed.includes(subject)
  }

  valueOf(placeholder: string, address: string): string | undefined {
    return { IP: address, FILE: this.backup && backupPath }[placeholder]
  }

  async repair(address: string, command: string): Promise<void> {
    const [, resource, name] = /^kubectl delete (\w+(?:configuration|binding)) (\S+)$/.exec(command) ?? []
    const path = `/apis/admissionregistration.k8s.io/v1/${resource}s/${name}`
    if (resource) (await this.#observer.machine.api().raw({ method: 'DELETE', path })).body.cancel()
    await this.endFaults(
      (kind, machine) => machine.address === address && remedies[kind]?.test(command) === true,
    )
  }
}

function supervisorPidOf(machine: LifeMachine): number | undefined {
  return machine.processes().find(({ name }) => name === 'supervisor')?.pid
}
