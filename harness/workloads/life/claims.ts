/**
 * Checks what `status` and the fault commands say. The evidence never comes from the supervisor: it is the
 * machine's process table, the health endpoints, the faults that were injected, and writes to the store.
 */
import { machinesOf } from '../../../cluster/definition/machines.ts'
import { supervisorTarget } from '../../../cluster/observer/faults/supervisor-target.ts'
import { healthUrl } from '../../../cluster/host/health/health-client.ts'
import type { ClusterStatus } from '../../../cluster/supervisor/cluster-status.ts'
import { connectControl } from '../../../cluster/supervisor/control-client.ts'
import { processNumberOf } from '../../../cluster/definition/cluster-file.ts'
import { isMember, parseTarget } from '../../../lib/faults/active/fault-target.ts'
import { actions } from '../../../lib/faults/actions.ts'
import { type Fault, targetRoles } from '../../../lib/faults/fault.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'
import type { CommandReply } from './advice.ts'
import type { LifeLedger } from './ledger.ts'
import type { LifeMachine } from './machine.ts'
import { LifeViolation, type LifeObserver } from './observer.ts'
import { checkPodCommand, isFrozenAlone, podStateOf, survivorTarget } from './pod-claims.ts'
import { checkTolerance, failoverMaxMs } from './tolerance.ts'

/** A cut or an impairment, which the process table does not show. */
interface Hidden {
  readonly names: readonly string[]
  /** The process whose restart may end the fault. */
  readonly holder: string
  readonly startTicks: number | undefined
}

const oracle = 'status is true'
const statesAfter: Readonly<Record<string, string>> = {
  kill: 'down',
  pause: 'paused',
  start: 'running',
  resume: 'running',
}

export class CommandClaims {
  /**
   * Whether the checker knows which faults are active. It is false from an event whose effect on other faults
   * is unspecified, until the cluster is healthy again.
   */
  knowsAllFaults = true
  readonly #observer: LifeObserver
  readonly #ledger: LifeLedger
  #hidden: readonly Hidden[] = []

  constructor(observer: LifeObserver, ledger: LifeLedger) {
    this.#observer = observer
    this.#ledger = ledger
  }

  /** Injects a fault of a link, a disk or a clock, as the dashboard does. Returns what it hit. */
  async impair(fault: Fault): Promise<readonly string[]> {
    const { machine, cluster } = this.#observer
    const find = (pid: number) => machine.processes().find((one) => one.pid === pid)
    const platform = { ...machine.platform, processes: { ...machine.platform.processes, find } }
    const control = connectControl(platform, { cluster, dir: machine.root + machine.dir })
    if (control === undefined) return []
    let names: readonly string[] = []
    const impair: typeof control.impair = (one) => {
      names = 'member' in one ? [one.member] : [...new Set(('links' in one ? one.links : one.groups).flat())]
      return control.impair({ ...one, forMs: undefined })
    }
    try {
      await supervisorTarget({ ...control, impair }).inject(fault)
    } catch (error) {
      // Tolerate the error after an event with unspecified effects: the supervisor may be starting or
      // stopping.
      if (this.knowsAllFaults) throw error
      return []
    } finally {
      control.close()
    }
    if (names.length > 0) this.#hide(names, 'supervisor')
    return names
  }

  /** Runs a command. A fault command must have done what it reports, and no more. @throws LifeViolation */
  async run(machine: LifeMachine, args: readonly string[]): Promise<CommandReply> {
    const [action = '', target = ''] = args
    if (action === 'recover') {
      const outcome = await machine.skedia(...args)
      // A successful recovery ends the faults of the store. A refused recovery ends none.
      if (outcome.isOk) this.#hidden = []
      return outcome
    }
    if (!actions.some((one) => one === action)) return machine.skedia(...args)
    if (target === 'all') return this.#healAll(machine)
    if (target === survivorTarget) return this.#runOnPod(machine, args)
    const before = this.#states()
    const hidden = this.#active()
    const outcome = await machine.skedia(...args)
    const { name = target, changed = true } = outcome.acted ?? {}
    if (args.includes('--from')) {
      const groups = [target, ...args.filter(isMember)]
      if (outcome.isOk) this.#hide([name, ...groups], 'supervisor')
      return outcome
    }
    const hit = action === 'kill' && !args.includes('--power-off') ? [name] : this.#processesOf(name)
    const own = targetRoles.includes(target) ? hit : this.#processesOf(target)
    const touched = hidden.filter(
      ({ names }) => targetRoles.includes(name) || names.some((one) => own.includes(one)),
    )
    if (action === 'heal') this.#hidden = hidden.filter((one) => !touched.includes(one))
    if (action === 'cut' && outcome.isOk) this.#hide(hit, hit.length > 1 ? 'supervisor' : name)
    if (action === 'heal' && (!outcome.isOk || (targetRoles.includes(target) && hit.length > 1)))
      this.knowsAllFaults = false
    if (!outcome.isOk || !this.knowsAllFaults || action === 'cut') return outcome
    const after = this.#states()
    const hasChanged = action === 'heal' ? touched.length > 0 : hit.some((one) => before(one) !== after(one))
    const isReached = action === 'heal' || !changed || hit.some((one) => after(one) === statesAfter[action])
    sometimes('life: a fault command changes nothing', !hasChanged)
    // The command's report must match the processes. A whole machine is an exception: pausing it or cutting
    // its power can count as a change even if its processes are in that state already.
    if (
      (changed === hasChanged && isReached) ||
      (changed && (hit.length > 1 || args.includes('--power-off')) && before(name) !== 'running')
    )
      return outcome
    throw new LifeViolation(
      'commands are true',
      `skedia ${action} ${target} reports ${changed ? 'a' : 'no'} change of ${name}, which was ${before(name)} with ${touched.length} other faults, and is ${after(name)}`,
    )
  }

  async #healAll(machine: LifeMachine): Promise<CommandReply> {
    const before = this.#faulty()
    const outcome = await machine.skedia('heal', 'all')
    this.#hidden = []
    this.knowsAllFaults &&= outcome.isOk
    const after = this.#faulty()
    const changed = outcome.acted?.changed
    if (!this.knowsAllFaults || (after.length === 0 && (changed || before.length === 0))) return outcome
    throw new LifeViolation(
      'commands are true',
      `skedia heal all reports ${changed ? 'a' : 'no'} change, with faults of [${before.join()}] before and [${after.join()}] after`,
    )
  }

  async #runOnPod(machine: LifeMachine, args: readonly string[]): Promise<CommandReply> {
    const [action = ''] = args
    const before = podStateOf(this.#observer)
    const outcome = await machine.skedia(...args)
    if (!outcome.isOk) return outcome
    sometimes('life: a fault command hits a pod')
    checkPodCommand(this.#observer, { action, changed: outcome.acted?.changed ?? true, before })
    if (action === 'cut') this.#hide([survivorTarget], 'supervisor')
    if (action === 'heal') this.#hidden = this.#hidden.filter(({ names }) => !names.includes(survivorTarget))
    return outcome
  }

  /** Checks `status` while the faults of a round are active. @throws LifeViolation */
  async checkStatus(): Promise<void> {
    const observer = this.#observer
    let status: ClusterStatus | undefined
    const findFalsehood = async () => {
      status = (await observer.machine.skedia('status')).status
      return status && (this.findUnnamed(status) ?? (await this.#findUnready(status)))
    }
    // Retry, because a process can exit or start on its own between the two observations.
    await observer.eventually(
      oracle,
      'a true status',
      findFalsehood,
      this.knowsAllFaults ? 5000 : failoverMaxMs,
    )
    if (status?.problems.every(({ severity }) => severity === 'warning') && this.knowsAllFaults)
      await checkTolerance(observer, this.#ledger, status)
  }

  /**
   * Describes an active fault that none of the status's problems mentions. Undefined if there is no such
   * fault.
   */
  findUnnamed({ problems }: ClusterStatus): string | undefined {
    const text = problems.map(({ message }) => message).join('; ')
    // The name of a machine or a node stands for its processes too.
    const named = (text.match(/\b[a-z]\d+\b|(pod|partition)\/[\w/-]+/g) ?? []).flatMap((name) => [
      ...this.#processesOf(name),
      name.replace('n', 'p'),
    ])
    const unnamed = this.#faulty().find((name) => !named.includes(name))
    return unnamed && `it does not name the fault of ${unnamed}: ${text || '✓'}`
  }

  async #findUnready({ members, processes }: ClusterStatus): Promise<string | undefined> {
    const { machine, cluster } = this.#observer
    const client = machine.platform.network.httpClient({ connectTimeoutMs: 5000 })
    const claimed = new Map([
      ...members.filter(({ healthy }) => healthy).map(({ name }) => [name, true] as const),
      ...processes
        .filter(({ state }) => /ready|stalled/.test(state))
        .map(({ name, ready }) => [name, ready] as const),
    ])
    try {
      for (const spec of cluster.processes.filter(({ name }) => claimed.has(name))) {
        const request = { method: 'GET', url: `${healthUrl(spec)}/readyz`, timeoutMs: 5000 }
        const { status } = await fetchText(machine.platform, client, request)
        if ((status === 200) !== claimed.get(spec.name))
          return `it disagrees with /readyz of ${spec.name}, which is ${status}`
      }
      return undefined
    } finally {
      client.close()
    }
  }

  /** The processes and pods that have a fault, and the partitions. */
  #faulty(): readonly string[] {
    const stateOf = this.#states()
    return [
      ...this.#observer.cluster.processes
        .filter(({ name }) => stateOf(name) !== 'running')
        .map(({ name }) => name),
      ...(isFrozenAlone(this.#observer) ? [survivorTarget] : []),
      ...this.#active().flatMap(({ names }) => names),
    ]
  }

  #states(): (name: string) => string {
    const all = this.#observer.site.machines.flatMap((machine) => machine.processes())
    const states = new Map(all.map(({ name, isPaused }) => [name, isPaused ? 'paused' : 'running']))
    return (name) => states.get(name) ?? 'down'
  }

  #processesOf(name: string): readonly string[] {
    const { cluster } = this.#observer
    const target = parseTarget(name)
    if (target.kind === 'node') return [target.node, `p${processNumberOf(target.node)}`]
    return machinesOf(cluster).find((one) => one.name === name)?.processes ?? [name]
  }

  #hide(names: readonly string[], holder: string): void {
    this.#hidden = [...this.#active(), { names, holder, startTicks: this.#startOf(holder) }]
  }

  #active(): readonly Hidden[] {
    return this.#hidden.filter(({ holder, startTicks }) => this.#startOf(holder) === startTicks)
  }

  #startOf(name: string): number | undefined {
    return this.#observer.machine.processes().find((one) => one.name === name)?.startTicks
  }
}
