/**
 * Runs a schedule on an application. It resolves the roles when each fault begins, carries out the planned
 * disruptions, and passes all other faults on to the cluster.
 */
import { isPowerLoss } from '../../../lib/faults/active/active-fault.ts'
import { trusted } from '../../../lib/api/meta/json.ts'
import {
  describeFault,
  type Fault,
  type Injection,
  isAppliedBy,
  type Schedule,
} from '../../../lib/faults/fault.ts'
import { mergedReport, reportOf } from '../../../lib/faults/witness.ts'
import { listed } from '../../../lib/trace/wording.ts'
import { podTarget } from '../application/pod-observer.ts'
import { resolveAppTarget, VacantRole } from './app-targets.ts'
import { type Disruption, type DisruptionLog, type Disruptions, replacedAmong } from './disruptions.ts'
import type { ReleaseContent } from './installation.ts'
import { type CheckedSite, StepStuck } from './settling.ts'
import { podsAt } from './site.ts'

/** The state of the schedule that is running. */
export interface ScheduleLog {
  /** On the cluster's clock. A disruption that has not ended by then is stuck. */
  readonly deadlineMs: number
  /** A fault of this node would stop the clients too. */
  readonly clientNode: string | undefined
  readonly upgrades: ReadonlyMap<Fault, ReleaseContent>
  /** What the targets stood for. */
  readonly subjects: string[]
  /** Why a fault has tested nothing. */
  readonly misses: string[]
  stuck?: string
  waitedForNode?: string | undefined
}

type Report = (injection: Injection) => void

export class ApplicationFaults {
  readonly #site: CheckedSite
  readonly #disruptions: Disruptions

  constructor(site: CheckedSite, disruptions: Disruptions) {
    this.#site = site
    this.#disruptions = disruptions
  }

  /** As `cluster.faults.run`. The `fault` of each injection is the one in the schedule, with its role. */
  async run(schedule: Schedule, log: ScheduleLog, onInjection: Report): Promise<readonly Injection[]> {
    const injections = new Map<Fault, Injection>()
    const report: Report = (injection) => {
      injections.set(injection.fault, injection)
      onInjection(injection)
    }
    const runAt = async (atMs: number): Promise<void> => {
      await this.#site.cluster.sleep(atMs)
      const due = schedule.filter((fault) => fault.atMs === atMs)
      const planned = due.filter((fault) => isAppliedBy('application', fault))
      const others = due.filter((fault) => !isAppliedBy('application', fault))
      await allEnded([
        ...planned.map((fault) => this.#disrupt(fault, log, report)),
        this.#inject(others, log, report),
      ])
    }
    await allEnded([...new Set(schedule.map(({ atMs }) => atMs))].map(runAt))
    for (const { witness } of injections.values())
      if (witness?.isSeen === false) log.misses.push(witness.text)
    return [...injections.values()]
  }

  async #disrupt(fault: Fault, log: ScheduleLog, report: Report): Promise<void> {
    const site = this.#site
    const own: DisruptionLog = { before: await podsAt(site) }
    const startMs = site.cluster.nowMs()
    const content = log.upgrades.get(fault)
    const disruption = content ? { kind: fault.kind, ...content } : fault
    try {
      await this.#disruptions.apply(trusted<Disruption>(disruption), own, log.deadlineMs)
    } catch (error) {
      if (error instanceof VacantRole) {
        log.misses.push(error.message)
        return
      }
      if (!(error instanceof StepStuck)) throw error
      log.stuck = error.message
    }
    log.waitedForNode ??= own.waitedForNode
    if (own.subject !== undefined) log.subjects.push(own.subject)
    const replaced = await replacedAmong(site, own.before)
    const names = listed(replaced.map(({ metadata }) => metadata.name))
    const witness = reportOf(replaced.length > 0, `it replaced ${names}`, 'it replaced no pod')
    const targets = (replaced.length > 0 ? replaced : own.before).map(({ metadata }) => podTarget(metadata))
    const evidence = witness.isSeen ? witness.text : undefined
    report({ fault, targets, startMs, endMs: site.cluster.nowMs(), evidence, witness })
  }

  /** The faults begin at one instant, so all their roles are resolved first. */
  async #inject(faults: Schedule, log: ScheduleLog, report: Report): Promise<void> {
    const copies = await Promise.all(faults.map((fault) => this.#resolve(fault, log)))
    if (copies.flat().length === 0) return
    const latest = new Map<string, Injection>()
    const onInjection: Report = (injection) => {
      latest.set(describeFault(injection.fault), injection)
      for (const [index, fault] of faults.entries()) {
        const parts = (copies[index] ?? [])
          .map((copy) => latest.get(describeFault(copy)))
          .filter((part) => part !== undefined)
        if (parts.includes(injection)) report(mergedInjection(fault, parts))
      }
    }
    for (const injection of await this.#site.cluster.faults.run(copies.flat(), { onInjection }))
      onInjection(injection)
  }

  /** A copy of the fault for each pod or node that its target stands for. */
  async #resolve(fault: Fault, log: ScheduleLog): Promise<Schedule> {
    const resolveAll = async (names: readonly string[]): Promise<readonly string[]> =>
      (
        await Promise.all(names.map((name) => resolveAppTarget(this.#site, name, isPowerLoss(fault.kind))))
      ).flat()
    try {
      const targets = await resolveAll([fault.target])
      if (targets.includes(`node/${log.clientNode}`))
        throw new VacantRole(
          `it would also hit the clients' pod on ${log.clientNode}; use a cluster with one more node`,
        )
      log.subjects.push(...targets.map((target) => target.replace(/^.*\//, '')))
      if (fault.kind !== 'split') return targets.map((target) => ({ ...fault, target, atMs: 0 }))
      const own = await resolveAll(fault.with)
      // In `from`, `all` means all others. The clients' pod is in neither group, so it reaches both.
      const from = (await resolveAll(fault.from)).filter((name) => ![...targets, ...own].includes(name))
      if (from.length === 0) throw new VacantRole('no pod is left for the other side of the partition')
      return targets.map((target) => ({ ...fault, with: own, from, target, atMs: 0 }))
    } catch (error) {
      if (!(error instanceof VacantRole)) throw error
      log.misses.push(error.message)
      return []
    }
  }
}

function mergedInjection(fault: Fault, parts: readonly Injection[]): Injection {
  return {
    fault,
    targets: parts.flatMap(({ targets }) => targets),
    startMs: Math.min(...parts.map(({ startMs }) => startMs)),
    endMs: Math.max(...parts.map(({ endMs }) => endMs)),
    evidence: [...new Set(parts.map(({ evidence }) => evidence).filter(Boolean))].join(', ') || undefined,
    witness: mergedReport(parts.map(({ witness }) => witness)),
  }
}

/** Rejects with the first error, but only once nothing is running any more. */
async function allEnded(tasks: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(tasks)) if (result.status === 'rejected') throw result.reason
}
