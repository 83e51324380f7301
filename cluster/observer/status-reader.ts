/** Converts the supervisor's status into dashboard frames, and caches each process's last response. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type {
  DisplayedFault,
  DashboardFrame,
  DisplayedMember,
  MessageKind,
  Messages,
} from '../dashboard/index.ts'
import { actorsOf, type Impairment } from '../../lib/faults/impairments/impairment.ts'
import { type ActiveFault, isPowerLoss, processesUnder } from '../../lib/faults/active/active-fault.ts'
import type { ActiveFaults } from '../../lib/faults/active/active-faults.ts'
import { isMember, type ProcessLayout } from '../../lib/faults/active/fault-target.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'
import type { ClusterStatus, MemberRow } from '../supervisor/cluster-status.ts'
import { type MemberDetail, memberStatusOf, type ProcessObservation } from '../supervisor/observation.ts'

type Seen = Pick<
  DashboardFrame,
  | 'leader'
  | 'toleratesLosing'
  | 'toleratesLosingMachines'
  | 'problems'
  | 'hasLocalMachines'
  | 'machines'
  | 'members'
  | 'messages'
  | 'processes'
  | 'faults'
>

const messageKinds: Readonly<Record<string, MessageKind>> = {
  append: 'entries',
  snapshot: 'snapshot',
  vote: 'vote',
  'vote-response': 'vote',
}

/** A process counts as silent after more consecutive missed polls than this. */
const missedPollsMax = 3

export class StatusReader {
  /** The last response of each process, and the number of polls that it has missed since. */
  readonly #responses = new Map<string, { readonly last: ProcessObservation; missed: number }>()
  /** The last status that each member has reported. */
  readonly #details = new Map<string, MemberDetail>()

  /**
   * Reuses the last response of a process that is only late, so that a busy machine does not look like an
   * outage.
   */
  bridge(observation: ProcessObservation): ProcessObservation {
    const { view } = observation
    const { name, pid } = view
    // A response may have been in flight when the process was killed or paused.
    if (view.phase !== 'running' || view.isPaused) {
      this.#responses.delete(name)
      return { ...observation, health: undefined }
    }
    if (observation.health !== undefined) {
      this.#responses.set(name, { last: observation, missed: 0 })
      return observation
    }
    const responses = this.#responses.get(name)
    if (pid === undefined || responses?.last.view.pid !== pid || ++responses.missed > missedPollsMax)
      return observation
    return { ...observation, health: responses.last.health }
  }

  read(status: ClusterStatus, observations: readonly ProcessObservation[], faults?: ActiveFaults): Seen {
    const details = observations.map((one): MemberDetail | undefined => memberStatusOf(one)).filter(isDefined)
    const messages = details.flatMap((detail) => this.#sentSinceLast(detail))
    for (const detail of details) this.#details.set(detail.name, detail)
    const isJoining = ({ name, term }: MemberRow): boolean =>
      term === null &&
      observations.some((one) => one.view.name === name && one.isJoining && processFaults(one).length === 0)
    const injected = faults?.list().flatMap((fault) => shownAs(fault, faults.layout)) ?? []
    const unpowered = injected
      .filter((fault) => fault.kind === 'no-power')
      .flatMap((fault) => fault.processes)
    return {
      leader: status.quorum ? status.leader : null,
      toleratesLosing: status.toleratesLosing,
      problems: status.problems,
      toleratesLosingMachines: status.toleratesLosingMachines,
      hasLocalMachines: (faults?.layout.machines.length ?? 0) > 0,
      machines: status.machines,
      members: status.members.map((row) =>
        this.#memberOf(isJoining(row) ? { ...row, role: 'joining' } : row),
      ),
      messages,
      processes: status.processes.map(({ name, kind, pid, state }) => ({ name, kind, pid, state })),
      faults: distinct([
        // A process that loses power is frozen for a moment before it is killed.
        ...observations.flatMap(processFaults).filter(({ target }) => !unpowered.includes(target)),
        ...unpowered.map((target) => ({ kind: 'killed', target }) as const),
        ...injected,
      ]),
    }
  }

  #memberOf({ name, pid, role, term, lag, fsyncP99Ms, commitIndex: reported }: MemberRow): DisplayedMember {
    const { commitIndex = reported, activity } = this.#details.get(name) ?? {}
    const log =
      commitIndex === null
        ? null
        : { commitIndex, lastIndex: activity?.lastIndex ?? commitIndex, terms: activity?.tailTerms ?? [] }
    return { name, pid, role, term, lag, fsyncP99Ms, log }
  }

  #sentSinceLast({ name: from, activity }: MemberDetail): readonly Messages[] {
    const before = this.#details.get(from)?.activity
    if (before === undefined || activity === undefined) return []
    return [...this.#details.values()].flatMap(({ id, name: to }) => {
      const earlier = new Map(Object.entries(before.sent[id] ?? {}))
      const counts = new Map<MessageKind, number>()
      for (const [type, total] of Object.entries(activity.sent[id] ?? {})) {
        const kind = messageKinds[type] ?? 'other'
        const more = total - (earlier.get(type) ?? 0)
        // A restart sets the totals back to zero.
        if (more !== 0) counts.set(kind, (counts.get(kind) ?? 0) + (more > 0 ? more : total))
      }
      return [...counts].map(([kind, count]) => ({ from, to, kind, count }))
    })
  }
}

function processFaults({ view, isCut }: ProcessObservation): readonly DisplayedFault[] {
  const kinds = [view.phase === 'down' && 'killed', view.isPaused && 'paused', isCut && 'isolated'] as const
  return kinds.map((kind) => (kind ? { kind, target: view.name } : undefined)).filter(isDefined)
}

/**
 * The faults that the dashboard lists for an active fault. Most faults of a process, machine or node need no
 * entry here, because they show in the state of the processes, even on other hosts.
 */
function shownAs(fault: ActiveFault, layout: ProcessLayout): readonly DisplayedFault[] {
  if (fault.kind === 'impairment') return impairmentFaults(fault.impairment)
  if (fault.kind === 'partition') {
    const links = partitionedLinks(layout, [fault]).filter((link) => link.every(isMember))
    if (links.length > 0) return impairmentFaults({ kind: 'cut', links })
    return (fault.groups[0] ?? []).map(({ name }) => ({ kind: 'isolated', target: name }))
  }
  const { kind, target } = fault
  if (isPowerLoss(kind))
    return [{ kind: 'no-power', target: target.name, processes: processesUnder(layout, fault) }]
  if (kind === 'drop' || kind === 'delay') return [{ kind: 'slow-links', target: target.name }]
  if (target.kind !== 'pod' || (kind !== 'pause' && kind !== 'isolate')) return []
  return [{ kind: kind === 'pause' ? 'paused' : 'isolated', target: target.name }]
}

/** A link counts as cut when either of its directions is. */
function impairmentFaults(impairment: Impairment): readonly DisplayedFault[] {
  if (impairment.kind === 'cut')
    return impairment.links.map(([from, to]) => ({
      kind: 'link-cut',
      ...(from < to ? { target: from, peer: to } : { target: to, peer: from }),
    }))
  const kinds = {
    delay: 'slow-links',
    'slow-disk': 'slow-disk',
    'hung-disk': 'slow-disk',
    'clock-jump': 'wrong-clock',
    'clock-drift': 'wrong-clock',
  } as const
  return actorsOf(impairment).map((target) => ({ kind: kinds[impairment.kind], target }))
}

function distinct(faults: readonly DisplayedFault[]): readonly DisplayedFault[] {
  return [...new Map(faults.map((fault) => [JSON.stringify(fault), fault])).values()]
}
