/** Derives the problems of a cluster from the state of its processes. Pure. */
import type { Fix } from '../../lib/component/cli-error.ts'
import { type ActiveImpairment, describeImpairment } from '../../lib/faults/impairments/impairment.ts'
import { describeProcess } from '../../lib/faults/active/fault-target.ts'
import type { ActiveFault } from '../../lib/faults/active/active-fault.ts'
import { describeActive, remedyTargetOf, remedyFor } from '../../lib/faults/active/commands.ts'
import type { NetworkLink } from '../../lib/faults/links.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { isStalled, isWorking, memberStatusOf, type ProcessObservation } from './observation.ts'
import { blockedLinkProblem } from './peer-links.ts'
import { diagnoseQuorum, isDiverged, isForked, isHeldDown, isRefused, lossOf } from './quorum-diagnosis.ts'

interface Evidence {
  readonly observations: readonly ProcessObservation[]
  readonly members: readonly { readonly name: string; readonly role: string; readonly healthy: boolean }[]
  readonly quorum: boolean
  readonly isEtcd: boolean
  /** Another machine is already recovering or restoring the store. */
  readonly isRebuiltElsewhere?: boolean | undefined
  /** The address of the machine that runs a process. */
  readonly addressOf: (name: string) => string | undefined
  readonly impairments: readonly ActiveImpairment[]
  /** The links between members that partitions cut, and those that something outside Skedia blocks. */
  readonly partitioned: readonly NetworkLink[]
  readonly blocked: readonly NetworkLink[]
}

/** etcd warns at the same difference. */
const clockSkewMaxMs = 1_000

export const cpuProblem: ReportedProblem = {
  code: 'cpu-shortage',
  severity: 'warning',
  message: 'this machine is short of CPU, so everything is slow',
  fixes: [{ command: 'top', why: 'find what else uses the CPU, or raise the limit of this container' }],
}

export function findProblems(evidence: Evidence): readonly ReportedProblem[] {
  const { observations } = evidence
  return [
    ...quorumProblems(evidence),
    ...observations.flatMap((one) =>
      isForked(one) ? forkProblem(one, observations, evidence.addressOf) : alarmProblems(one),
    ),
    // Without a quorum, missing leaders and unready processes are only consequences.
    ...(evidence.quorum ? controlPlaneProblems(observations) : []),
    ...observations.flatMap((one) => reportedProblems(one, evidence.quorum)),
    ...evidence.members.map((row) => memberProblem(row, evidence)).filter(isDefined),
    ...observations.map((one) => processProblem(one, evidence.quorum)).filter(isDefined),
    ...evidence.impairments.map(impairmentProblem),
    ...evidence.blocked.map((link) => blockedLinkProblem(link, evidence.addressOf)),
  ]
}

export function faultProblem(fault: ActiveFault): ReportedProblem {
  const fixes = [{ command: `skedia ${remedyFor(fault)} ${remedyTargetOf(fault)}` }]
  return { code: 'fault-injected', severity: 'warning', message: describeActive(fault), fixes }
}

export function impairmentProblem(one: ActiveImpairment): ReportedProblem {
  const target = 'links' in one ? one.links.flat().find((name) => name !== 'supervisor') : one.member
  const fix = { command: `skedia heal ${target}` }
  const [skew] = one.kind === 'clock-jump' ? clockSkewProblems(one.member, one.offsetMs, fix) : []
  return (
    skew ?? { code: 'fault-injected', severity: 'warning', message: describeImpairment(one), fixes: [fix] }
  )
}

function reportedProblems(one: ProcessObservation, hasQuorum: boolean): readonly ReportedProblem[] {
  const { health, isCut } = one
  const { name, kind } = one.view
  const hasKnownCause = isCut || isDiverged(one) || (!hasQuorum && kind !== 'store')
  return (health?.problems ?? [])
    .filter(({ code }) => code !== 'process-stalled' || !hasKnownCause)
    .map((problem) =>
      problem.message.includes(name) ? problem : { ...problem, message: `${name}: ${problem.message}` },
    )
}

export function clockSkewProblems(name: string, offsetMs: number, fix: Fix): readonly ReportedProblem[] {
  if (Math.abs(offsetMs) < clockSkewMaxMs) return []
  const offset = `${Math.round(Math.abs(offsetMs) / 1000)} s ${offsetMs > 0 ? 'ahead' : 'behind'}`
  return [
    { code: 'clock-skew', severity: 'warning', message: `the clock of ${name} is ${offset}`, fixes: [fix] },
  ]
}

function quorumProblems(evidence: Evidence): readonly ReportedProblem[] {
  const { quorum, members, isEtcd, observations, addressOf } = evidence
  if (quorum) return []
  const up = members.filter(({ role }) => /leader|follower|candidate/.test(role)).length
  const problem = (text: string, ...fixes: readonly Fix[]): readonly ReportedProblem[] => [
    {
      code: 'no-quorum',
      severity: 'error',
      message: `no quorum: ${up} of ${members.length} members up, ${text}`,
      fixes,
    },
  ]
  if (isEtcd) return problem('so writes are blocked', { command: 'etcdctl endpoint status --cluster' })
  const stores = observations.filter(({ view }) => view.kind === 'store')
  const { verdict, missing, responding, majority } = diagnoseQuorum(stores)
  // A member that is only slow gets no advice, because the shortage of CPU is reported instead.
  const slow = missing.filter(isSlow).length
  if (stores.some(({ isStarved }) => isStarved) && responding + slow >= majority) return []
  if (evidence.isRebuiltElsewhere && (verdict === 'lost' || verdict === 'empty'))
    return problem('and another machine is recovering the store')
  const fixOf = (one: ProcessObservation): Fix =>
    one.isUnreachable ? { command: 'skedia status', why: `on ${addressOf(one.view.name)}` } : stateOf(one).fix
  switch (verdict) {
    case 'electing':
      if (evidence.impairments.length > 0)
        return problem(
          'and injected faults may keep them from electing a leader',
          ...evidence.impairments.flatMap((one) => impairmentProblem(one).fixes),
        )
      // Each partitioned or blocked link is a problem of its own, with its own remedy.
      if (evidence.partitioned.length + evidence.blocked.length > 0)
        return problem('but some of them cannot reach each other')
      return problem('and they are electing a leader', { command: 'skedia status', why: 'in a few seconds' })
    case 'missing': {
      const isHidden = missing.filter(({ isUnreachable }) => isUnreachable).length >= majority
      const text = isHidden
        ? 'as far as this machine can see; the others may have one'
        : 'so writes are blocked'
      return problem(text, ...missing.map(fixOf))
    }
    case 'lost':
      if (stores.some(isForked)) return problem('and the history has forked')
      return problem('and the others have lost their data', { command: 'skedia recover' })
    case 'empty':
      return problem(
        'and none has data',
        { command: 'skedia down' },
        {
          command: 'skedia up --restore FILE',
          why: 'with your newest backup, unless their disk is just not mounted',
        },
      )
  }
}

/** Whether the process runs, and probably just responds late. */
function isSlow(one: ProcessObservation): boolean {
  return (
    one.isStarved === true && one.view.phase === 'running' && !isHeldDown(one) && one.health === undefined
  )
}

function alarmProblems(one: ProcessObservation): readonly ReportedProblem[] {
  const status = memberStatusOf(one)
  const { name } = one.view
  if (isDiverged(one))
    return [
      {
        code: 'member-corrupt',
        severity: 'error',
        message: `the data of ${name} differs from that of the other members`,
        fixes: [replaceFix(name)],
      },
    ]
  if (!status?.alarms?.includes(`nospace ${status.id}`)) return []
  return [
    {
      code: 'store-full',
      severity: 'error',
      message: `${name} is out of disk space or over its quota, so writes are refused`,
      fixes: [
        {
          command: 'kubectl delete …',
          why: 'large Secrets, ConfigMaps or Events, or free disk space; writes resume within seconds',
        },
      ],
    },
  ]
}

function controlPlaneProblems(observations: readonly ProcessObservation[]): readonly ReportedProblem[] {
  const roles = [
    ['apiserver', 'no-apiserver', 'is ready', ''],
    ['controller-manager', 'no-controller-leader', 'is the leader', ', so nothing is reconciled'],
    ['scheduler', 'no-scheduler-leader', 'is the leader', ', so new pods stay Pending'],
  ] as const
  return roles
    .map(([kind, code, state, effect]): ReportedProblem | undefined => {
      const replicas = observations.filter(({ view }) => view.kind === kind)
      const stuck = replicas.find((one) => one.health?.leading && !isWorking(one))
      const first = stuck ?? replicas.find(isHeldDown) ?? replicas[0]
      const isServed =
        replicas.some((one) => isWorking(one) && (kind === 'apiserver' || one.health?.leading)) ||
        replicas.some(isSlow)
      const cause = stuck
        ? `the leading ${kind} ${stuck.view.name} ${stateOf(stuck).text}`
        : `no ${kind} ${state}`
      return first && !isServed
        ? { code, severity: 'error', message: cause + effect, fixes: [stateOf(first).fix] }
        : undefined
    })
    .filter(isDefined)
}

function memberProblem(
  row: Evidence['members'][number],
  { observations, quorum }: Evidence,
): ReportedProblem | undefined {
  if (row.healthy && row.role !== 'learner') return undefined
  const { name } = row
  const warning = (code: string, text: string, fix: Fix): ReportedProblem => ({
    code,
    severity: 'warning',
    message: `${name} ${text}`,
    fixes: [fix],
  })
  if (row.healthy)
    return warning('member-unavailable', 'is a learner and does not vote yet', {
      command: `skedia logs ${name}`,
    })
  const one = observations.find(({ view }) => view.name === name)
  if (one === undefined)
    return warning('member-unavailable', `is unhealthy (${row.role})`, {
      command: 'etcdctl endpoint status --cluster',
    })
  // The problem of the process's machine is reported instead.
  if (one.isUnreachable || one.hasHostFault || isSlow(one)) return undefined
  // The member's alarm is reported instead.
  if (isDiverged(one)) return undefined
  const { text, fix } = stateOf(one)
  const loss = lossOf(one)
  // Replacing a member needs a quorum. Without one, the advice for the missing quorum is given instead.
  const lost = (code: string, what: string): ReportedProblem => ({
    ...warning(code, what, fix),
    fixes: quorum ? [replaceFix(name)] : [],
  })
  if (loss === 'corrupt') return lost('member-corrupt', `cannot start: ${one.lastError}`)
  if (loss || (quorum && isRefused(one)))
    return lost('member-refused', 'is refused by the cluster: its data is missing, or it was removed')
  if (!one.health?.ready || one.isCut) return warning('member-unavailable', text, fix)
  const state = memberStatusOf(one)?.leaderId
    ? 'has not caught up with the leader'
    : 'is not following the leader'
  return quorum ? warning('member-unavailable', state, fix) : undefined
}

function replaceFix(name: string): Fix {
  return { command: `skedia member replace ${name}` }
}

function processProblem(one: ProcessObservation, hasQuorum: boolean): ReportedProblem | undefined {
  if (
    one.view.kind === 'store' ||
    one.hasHostFault ||
    isWorking(one) ||
    (one.health && !one.isCut && (!hasQuorum || isStalled(one))) ||
    isSlow(one)
  )
    return undefined
  const { text, fix } = stateOf(one)
  return {
    code: 'process-unavailable',
    severity: 'warning',
    message: `${describeProcess(one.view.name)} ${text}`,
    fixes: [fix],
  }
}

function stateOf(one: ProcessObservation): { readonly text: string; readonly fix: Fix } {
  const { view } = one
  const state = (text: string, command: string) => ({
    text,
    fix: { command: `skedia ${command} ${view.name}` },
  })
  // A paused process cannot be healed, so `resume` is advised first.
  if (view.isPaused) return state(one.isCut ? 'is paused and partitioned' : 'is paused', 'resume')
  if (one.isCut) return state('is partitioned', 'heal')
  if (isHeldDown(one)) return state('is down', 'start')
  if (view.phase === 'waiting') return state(`is restarting: ${one.lastError ?? view.lastExit}`, 'logs')
  return state(one.health ? 'is not ready' : 'is not responding', 'logs')
}

/**
 * Both histories of a fork may have acknowledged writes, so only the user can choose between them. Either
 * choice ends in `skedia recover`. Replacing the member would not be enough: the histories have used the same
 * revisions for different objects, so every watcher must list again.
 */
function forkProblem(
  forked: ProcessObservation,
  observations: readonly ProcessObservation[],
  addressOf: (name: string) => string | undefined,
): ReportedProblem {
  const { name } = forked.view
  const members = observations.filter(({ view }) => view.kind === 'store')
  const others = members.filter((one) => one.view.phase !== 'down' && !isForked(one))
  const responding = others.filter((one) => memberStatusOf(one)?.isLearner === false)
  // A recovery is refused while there is a quorum, so the `surplus` members must be stopped. The members that
  // keep running are one short of a majority, and include a member of every quorum that lacks the forked
  // member.
  const surplus = responding.slice(diagnoseQuorum(members).majority - 1)
  const stepsTo = (
    purpose: string,
    stopped: readonly ProcessObservation[],
    survivor: ProcessObservation,
  ): readonly Fix[] =>
    [...stopped, survivor].map(({ view }, index, { length }) => ({
      command: index < stopped.length ? `skedia kill ${view.name} --no-measure` : 'skedia recover',
      why: `${purpose}, step ${index + 1} of ${length}${addressOf(view.name) ? `, on ${addressOf(view.name)}` : ''}`,
    }))
  return {
    code: 'member-forked',
    severity: 'error',
    message:
      `${name} has stopped serving: its history differs from the others' from entry ${memberStatusOf(forked)?.forkIndex} on, probably ` +
      'because a member was reverted to an older copy. Each history may have acknowledged writes that the other lacks',
    fixes: [
      ...(responding[0] ? stepsTo("to keep the others' history", surplus, responding[0]) : []),
      ...stepsTo(`to keep the history of ${name}`, others, forked),
    ],
  }
}
