/**
 * Builds the cluster's status from observations of its processes. Pure. The field names are the stable output
 * of `status -o json`.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { MemberStatus } from '../../store/client/index.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import type { EtcdEndpointView } from '../state/store/etcd-engine.ts'
import type { ActiveFault } from '../../lib/faults/active/active-fault.ts'
import { type FaultRow, isOfProcess, faultRowOf } from '../../lib/faults/active/commands.ts'
import { isMember } from '../../lib/faults/active/fault-target.ts'
import { partitionedLinks } from '../../lib/faults/active/wanted-state.ts'
import { processLayoutOf } from '../definition/machines.ts'
import type { ActiveImpairment, Impairment } from '../../lib/faults/impairments/impairment.ts'
import { machineOf } from '../definition/machine-list.ts'
import { nameFlag, withClusterFlag } from '../host/messages/hints.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import {
  isStalled,
  isWorking,
  type MemberDetail,
  memberStatusOf,
  type ProcessObservation,
} from './observation.ts'
import { isForked, lossOf, votersAmong } from './quorum-diagnosis.ts'
import { machineStatus, type MachineStatus } from './machine-status.ts'
import type { JoinedMachineRow } from './remote-machines.ts'
import { silentLinks } from './peer-links.ts'
import { toleranceOf } from './tolerance.ts'
import { findProblems } from './status-problems.ts'
import type { ProcessView } from '../host/supervised-process.ts'

export interface MemberRow {
  readonly name: string
  readonly pid: number | null
  /** `leader`, `follower`, `candidate`, `learner`, `forked`; otherwise `down`, `paused` or `silent`. */
  readonly role: string
  readonly term: number | null
  readonly commitIndex: number | null
  readonly appliedIndex: number | null
  /** Entries that the leader has committed and this member has not applied. */
  readonly lag: number | null
  readonly fsyncP99Ms: number | null
  readonly upMs: number | null
  /** The member is ready, and is the leader or follows the leader. */
  readonly healthy: boolean
  /** Isolated by `skedia cut`. */
  readonly cut: boolean
  /** The member's directory is known to be missing, damaged or that of a removed member. */
  readonly dataLost: boolean
  readonly restarts: number
  readonly lastChange: string | null
}

export interface ProcessRow {
  readonly name: string
  readonly kind: string
  readonly pid: number | null
  readonly ready: boolean
  /** Null for components without leader election. */
  readonly leading: boolean | null
  readonly state: string
  /** Isolated by `skedia cut`. */
  readonly cut: boolean
  readonly restarts: number
  readonly upMs: number | null
}

export interface ClusterStatus extends MachineStatus {
  readonly name: string
  readonly dir: string
  readonly endpoint: string
  readonly kubeconfig: string
  /** The built-in store, or an external etcd. */
  readonly store: 'skedia' | 'etcd'
  readonly runtime: { readonly kind: string; readonly reason?: string }
  readonly members: readonly MemberRow[]
  readonly processes: readonly ProcessRow[]
  readonly quorum: boolean
  /** How many more members may be lost before writes stop, whichever they are. */
  readonly toleratesLosing: number
  readonly leader: string | null
  /** Injected link, disk and clock faults. */
  readonly impairments: readonly ActiveImpairment[]
  /** Injected faults of machines, nodes and pods, and partitions. Absent before release 0.7.0. */
  readonly faults?: readonly FaultRow[]
  /** Errors first. */
  readonly problems: readonly ReportedProblem[]
}

interface StatusInput {
  readonly cluster: ClusterFile
  readonly dir: string
  readonly endpoint: string
  readonly kubeconfig: string
  readonly observations: readonly ProcessObservation[]
  /** Set if the store is an external etcd. */
  readonly etcd?: readonly EtcdEndpointView[] | undefined
  readonly impairments?: readonly ActiveImpairment[]
  readonly faults?: readonly ActiveFault[]
  /** Problems that do not come from the observations. */
  readonly problems?: readonly ReportedProblem[]
  readonly machines?: readonly JoinedMachineRow[] | undefined
  /** An operation has stopped processes on purpose, so their state is not a problem. */
  readonly isInterrupted?: boolean
  readonly isRebuiltElsewhere?: boolean
  readonly nowMs: number
}

export function clusterStatus(input: StatusInput): ClusterStatus {
  const { cluster, observations, etcd, faults = [] } = input
  const base = {
    name: cluster.name,
    dir: input.dir,
    endpoint: input.endpoint,
    kubeconfig: input.kubeconfig,
    runtime: cluster.runtime,
    impairments: input.impairments ?? [],
    faults: faults
      .map((one) => (one.kind === 'impairment' || isOfProcess(one) ? undefined : faultRowOf(one)))
      .filter(isDefined),
    processes: observations
      .filter((one) => one.view.kind !== 'store')
      .map((one) => processRow(one, input.nowMs)),
  }
  const partitioned = partitionedLinks(processLayoutOf(cluster), faults).filter((link) =>
    link.every(isMember),
  )
  const known: readonly Impairment[] = [
    ...[input, ...observations.filter(({ view }) => view.kind === 'store')].flatMap(
      (one) => one.impairments ?? [],
    ),
    { kind: 'cut', links: partitioned },
  ]
  const blocked = silentLinks(observations, known)
    .filter(({ isBlocked }) => isBlocked)
    .map(({ link }) => link)
  const store = etcd ? etcdHealth(etcd) : ownHealth(input, [...known, { kind: 'cut', links: blocked }])
  const flag = nameFlag(input)
  const addressOf = (name: string) => machineOf(cluster, name)?.address
  const evidence = {
    ...store,
    observations,
    isEtcd: etcd !== undefined,
    impairments: base.impairments,
    partitioned,
    blocked,
    addressOf,
    isRebuiltElsewhere: input.isRebuiltElsewhere,
  }
  const found = input.isInterrupted
    ? []
    : [...findProblems(evidence), ...unlistedVoters(cluster, observations)]
  const problems = [...(input.problems ?? []), ...found]
    .map((problem) => ({ ...problem, fixes: withClusterFlag(problem.fixes, flag) }))
    .sort((one, other) => one.severity.localeCompare(other.severity))
  return {
    ...base,
    store: etcd ? 'etcd' : 'skedia',
    ...store,
    ...machineStatus(input, store.toleratesLosing),
    problems,
  }
}

/**
 * Reports the voters that are missing from this machine's list of machines. The store can learn of a new
 * machine a moment before that list does.
 */
function unlistedVoters(
  cluster: ClusterFile,
  observations: readonly ProcessObservation[],
): readonly ReportedProblem[] {
  const voters = cluster.machine ? votersAmong(observations.filter(({ view }) => view.kind === 'store')) : []
  const unlisted = voters.filter((name) => machineOf(cluster, name) === undefined)
  if (unlisted.length === 0) return []
  const message = `this machine's list of machines lacks the member ${unlisted.join(' and ')}`
  const fixes = [{ command: 'skedia status', why: 'in a few seconds' }]
  return [{ code: 'machine-sync-failed', severity: 'warning', message, fixes }]
}

type StoreHealth = Pick<ClusterStatus, 'members' | 'quorum' | 'toleratesLosing' | 'leader'>

function ownHealth(
  input: Pick<StatusInput, 'observations' | 'nowMs'>,
  impairments: readonly Impairment[],
): StoreHealth {
  const { observations } = input
  const stores = observations.filter((one) => one.view.kind === 'store')
  const names = votersAmong(stores)
  // A machine can be registered before its member is added.
  const members = stores.filter((one) => !one.isUnreachable || names.includes(one.view.name))
  const leader = leaderAmong(members)
  const leaderStatus = leader && memberStatusOf(leader)
  const voters = members.filter((one) => !memberStatusOf(one)?.isLearner)
  const voterCount = leaderStatus?.voterCount ?? voters.length
  // A new member follows the leader before it learns that it is a learner.
  const following = voters
    .filter((one) => follows(one, leaderStatus))
    .map((one) => one.view.name)
    .slice(0, voterCount)
  const majority = Math.floor(voterCount / 2) + 1
  const hasQuorum = leader !== undefined && following.length >= majority
  return {
    members: members.map((one) => memberRow(one, leaderStatus, input.nowMs)),
    quorum: hasQuorum,
    toleratesLosing: hasQuorum ? toleranceOf(following, majority, impairments) : 0,
    leader: leader?.view.name ?? null,
  }
}

/**
 * An etcd has a quorum if a majority of its endpoints follow the same leader, and that leader is among them.
 */
function etcdHealth(views: readonly EtcdEndpointView[]): StoreHealth {
  let leader: EtcdEndpointView | undefined
  for (const view of views)
    if (view.status?.role === 'leader' && view.status.term > (leader?.status?.term ?? 0)) leader = view
  const leaderStatus = leader?.status
  const rows = views.map((view) => etcdRow(view, leaderStatus))
  const following = rows.filter((row) => row.healthy).length
  const majority = Math.floor(views.length / 2) + 1
  const hasQuorum = leader !== undefined && following >= majority
  return {
    members: rows,
    quorum: hasQuorum,
    toleratesLosing: hasQuorum ? following - majority : 0,
    leader: leader?.endpoint ?? null,
  }
}

function etcdRow({ endpoint, status }: EtcdEndpointView, leader: MemberStatus | undefined): MemberRow {
  return {
    name: endpoint,
    pid: null,
    role: status?.role ?? 'unreachable',
    term: status?.term ?? null,
    commitIndex: status?.commitIndex ?? null,
    appliedIndex: status?.appliedIndex ?? null,
    lag: status && leader ? Math.max(0, leader.commitIndex - status.appliedIndex) : null,
    fsyncP99Ms: null,
    upMs: null,
    healthy: status !== undefined && leader !== undefined && status.leaderId === leader.id,
    cut: false,
    dataLost: false,
    restarts: 0,
    lastChange: null,
  }
}

/** Of the members that claim leadership and are not isolated, the one with the highest term. */
function leaderAmong(members: readonly ProcessObservation[]): ProcessObservation | undefined {
  let best: ProcessObservation | undefined
  for (const one of members) {
    const status = memberStatusOf(one)
    if (status?.role !== 'leader' || one.isCut) continue
    if (best === undefined || status.term > (memberStatusOf(best)?.term ?? 0)) best = one
  }
  return best
}

/**
 * Whether a member follows the leader and has caught up. A member that is still catching up could not stand
 * in for one that fails.
 */
function follows(one: ProcessObservation, leader: MemberDetail | undefined): boolean {
  const status = memberStatusOf(one)
  if (status === undefined || leader === undefined || !isWorking(one)) return false
  const isBehind = leader.behind?.includes(status.id) && status.commitIndex < leader.commitIndex
  return status.leaderId === leader.id && !isBehind
}

function memberRow(one: ProcessObservation, leader: MemberDetail | undefined, nowMs: number): MemberRow {
  const status = memberStatusOf(one)
  return {
    name: one.view.name,
    pid: one.view.pid ?? null,
    role: isForked(one)
      ? 'forked'
      : status?.isLearner
        ? 'learner'
        : (status?.role ?? (one.isUnreachable ? 'unreachable' : silentRole(one.view))),
    term: status?.term ?? null,
    commitIndex: status?.commitIndex ?? null,
    appliedIndex: status?.appliedIndex ?? null,
    lag: status && leader && !isForked(one) ? Math.max(0, leader.commitIndex - status.appliedIndex) : null,
    fsyncP99Ms: status?.fsyncP99Ms ?? null,
    upMs: upMs(one.view, nowMs),
    healthy: follows(one, leader),
    cut: one.isCut,
    dataLost: lossOf(one) !== undefined,
    restarts: one.view.restarts,
    lastChange: status?.lastChange ?? null,
  }
}

function processRow(one: ProcessObservation, nowMs: number): ProcessRow {
  return {
    name: one.view.name,
    kind: one.view.kind,
    pid: one.view.pid ?? null,
    ready: isWorking(one),
    cut: one.isCut,
    leading: (one.health?.leading && !one.isCut) ?? null,
    state: stateOf(one),
    restarts: one.view.restarts,
    upMs: upMs(one.view, nowMs),
  }
}

function stateOf(one: ProcessObservation): string {
  if (one.isCut && silentRole(one.view) === 'silent') return 'cut off'
  if (one.health === undefined) return silentRole(one.view)
  return one.health.ready ? 'ready' : isStalled(one) ? 'stalled' : 'starting'
}

function upMs(view: ProcessView, nowMs: number): number | null {
  return view.startedMs === undefined ? null : Math.round(nowMs - view.startedMs)
}

/** The state of a process that does not respond. */
function silentRole(view: ProcessView): string {
  if (view.isPaused) return 'paused'
  if (view.phase === 'waiting') return `restarting (${view.lastExit ?? 'ended'})`
  return view.phase === 'running' ? 'silent' : 'down'
}
