/** The latest heartbeat of each other machine, and its part of the cluster's status. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { ActiveImpairment, Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { Fix } from '../../lib/component/cli-error.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import {
  type ClusterFile,
  isWorker,
  type MachineRecord,
  type ProcessKind,
} from '../definition/cluster-file.ts'
import type { EtcdEndpointView } from '../state/store/etcd-engine.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import type { ProcessObservation } from '../supervisor/observation.ts'
import type { RemoteState } from '../supervisor/remote-machines.ts'
import { clockSkewProblems, impairmentProblem } from '../supervisor/status-problems.ts'
import type { ProcessView } from '../host/supervised-process.ts'
import { version } from '../version.ts'
import { progressOf, type RotationProgress } from '../definition/rotation-goal.ts'
import { controlPlaneOf } from '../definition/machine-list.ts'

export interface MachineReport {
  readonly version: string
  /** When the machine's supervisor started, by that machine's wall clock. Since release 0.4.0. */
  readonly startedMs?: number | undefined
  /** Whether the machine is replacing its store. Since release 0.4.0. */
  readonly isRebuilding?: boolean | undefined
  /** Since release 0.6.0. */
  readonly rotation?: RotationProgress | undefined
  /** Since release 0.7.0. */
  readonly impairments?: readonly ActiveImpairment[]
  /** The numbers of the control-plane machines that the sender cannot reach. Since release 0.7.0. */
  readonly unheard?: readonly number[]
  readonly registryVersion: number
  readonly wallMs: number
  readonly monotonicMs: number
  readonly observations: readonly ProcessObservation[]
  readonly problems: readonly ReportedProblem[]
  readonly etcd?: readonly EtcdEndpointView[] | undefined
  /** The sender's clock minus the receiver's, as the sender measured it in the previous exchange. */
  readonly offsetMs?: number | undefined
}

interface Received {
  readonly report: MachineReport
  readonly atMs: number
  readonly staleAfterMs: number
}

/**
 * A report is stale after three times the longest recent pause, within these bounds. A slow machine then does
 * not count as lost.
 */
const staleAfterMinMs = 5_000
const staleAfterMaxMs = 30_000

export class Reports {
  readonly #clock: Clock
  readonly #sinceMs: number
  /** By machine number. */
  readonly #received = new Map<number, Received>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.#sinceMs = clock.monotonicMs()
  }

  receive(machine: MachineRecord, report: MachineReport): void {
    const last = this.#received.get(machine.number)
    const atMs = this.#clock.monotonicMs()
    const adaptedMs = last ? Math.max(3 * (atMs - last.atMs), 0.7 * last.staleAfterMs) : 0
    this.#received.set(machine.number, {
      report: machine.role === 'worker' ? restrictToWorker(machine, report) : report,
      atMs,
      staleAfterMs: Math.min(staleAfterMaxMs, Math.max(staleAfterMinMs, adaptedMs)),
    })
  }

  /** Undefined if the machine is unreachable. */
  of({ number }: Pick<MachineRecord, 'number'>): MachineReport | undefined {
    const received = this.#received.get(number)
    return received && this.#clock.monotonicMs() - received.atMs < received.staleAfterMs
      ? received.report
      : undefined
  }

  reachable(): readonly number[] {
    return [...this.#received.keys()].filter((number) => this.of({ number }))
  }

  /** True until each machine that runs has had the time to report. Silence means nothing before that. */
  get isNew(): boolean {
    return this.#clock.monotonicMs() - this.#sinceMs < staleAfterMinMs
  }

  unheard(cluster: ClusterFile): readonly number[] {
    if (this.isNew) return []
    return controlPlaneOf(cluster)
      .filter(({ number }) => number !== cluster.machine?.number && !this.of({ number }))
      .map(({ number }) => number)
  }

  summarize(cluster: ClusterFile): RemoteState {
    const all = cluster.registry?.machines ?? []
    const isSelf = ({ number }: MachineRecord) => number === cluster.machine?.number
    // Workers exchange no heartbeats with each other, and need a moment to find a new supervisor.
    const isHeard = (one: MachineRecord) =>
      !isWorker(cluster) && (!this.isNew || this.#received.has(one.number))
    const peers = all.filter((one) => !isSelf(one) && (one.role !== 'worker' || isHeard(one)))
    const [etcd] = peers.filter((peer) => this.of(peer)?.etcd).map((peer) => this.of(peer)?.etcd)
    return {
      etcd,
      isNew: this.isNew,
      rotations: Object.fromEntries(peers.map((peer) => [peer.number, this.of(peer)?.rotation])),
      rebuilding: peers.filter((peer) => this.of(peer)?.isRebuilding).map((peer) => peer.address),
      lastSeenRebuilding: peers
        .filter((peer) => !this.of(peer) && this.#received.get(peer.number)?.report.isRebuilding)
        .map((peer) => peer.address),
      observations: peers.flatMap((peer) => this.#observationsOf(peer, !cluster.etcd && !etcd)),
      problems: peers.flatMap((peer) => [
        ...problemsOf(cluster, peer, this.of(peer)),
        ...peers
          .filter(({ number }) => this.#cutFrom(peer).includes(number))
          .map((other) => linkProblem(peer, other)),
      ]),
      machines: all.map((one) => ({
        address: one.address,
        role: one.role,
        node: one.nodeName ?? `n${one.number}`,
        state: isSelf(one) || this.of(one) ? 'up' : peers.includes(one) ? 'unreachable' : 'unknown',
        version: isSelf(one) ? version : (this.of(one)?.version ?? null),
      })),
    }
  }

  /**
   * The machines that report that they cannot reach `peer`, and that `peer` cannot reach. Each pair counts
   * once, under its lower number. Raft would notice only at the next election, as followers exchange nothing.
   */
  #cutFrom(peer: MachineRecord): readonly number[] {
    const unheard = this.of(peer)?.unheard ?? []
    return unheard.filter(
      (number) => number > peer.number && this.of({ number })?.unheard?.includes(peer.number),
    )
  }

  #observationsOf(peer: MachineRecord, hasMembers: boolean): readonly ProcessObservation[] {
    const report = this.of(peer)
    if (report === undefined)
      return hasMembers && peer.role === 'control-plane'
        ? [
            {
              view: emptyView(`m${peer.number}`, 'store'),
              health: undefined,
              isCut: false,
              isUnreachable: true,
            },
          ]
        : []
    const shiftMs = (this.#received.get(peer.number)?.atMs ?? 0) - report.monotonicMs
    const cuts = this.#cutFrom(peer).map(
      (number): Impairment => ({ kind: 'cut', links: [[`m${peer.number}`, `m${number}`]] }),
    )
    return report.observations.map(({ view, ...rest }) => ({
      ...rest,
      impairments: [...(report.impairments ?? []), ...cuts],
      view: { ...view, startedMs: view.startedMs && view.startedMs + shiftMs },
    }))
  }
}

function problemsOf(
  cluster: ClusterFile,
  peer: MachineRecord,
  report: MachineReport | undefined,
): readonly ReportedProblem[] {
  const { address } = peer
  const warning = (code: string, text: string, fix: Fix): ReportedProblem => ({
    code,
    severity: 'warning',
    message: `machine ${address} ${text}`,
    fixes: [fix],
  })
  if (report === undefined) return [unreachableProblem(cluster, peer)]
  return [
    ...report.problems.map((problem) => ({
      ...problem,
      message: `machine ${address}: ${problem.message}`,
      fixes: [{ command: 'skedia status', why: `on ${address}` }],
    })),
    ...(report.impairments ?? []).map(impairmentProblem),
    ...clockSkewProblems(`machine ${address}`, report.offsetMs ?? 0, {
      command: 'timedatectl set-ntp true',
      why: 'on both machines',
    }),
    ...(report.version === version
      ? []
      : [
          warning('version-skew', `runs ${report.version}, and this one ${version}`, {
            command: 'skedia upgrade',
            why: 'on the older machine',
          }),
        ]),
  ]
}

function linkProblem(one: MachineRecord, other: MachineRecord): ReportedProblem {
  return {
    code: 'machine-unreachable',
    severity: 'warning',
    message: `the machines ${one.address} and ${other.address} cannot reach each other`,
    fixes: [
      { command: `ping -c 3 ${other.address}`, why: `on ${one.address}; check its routes and firewall` },
    ],
  }
}

function unreachableProblem(cluster: ClusterFile, { address, number, role }: MachineRecord): ReportedProblem {
  const isJoining = cluster.registry?.joining?.includes(number)
  const remove = { command: `skedia machine remove ${address}`, why: 'if it is permanently lost' }
  const known = controlPlaneOf(cluster).map((one) => one.address)
  // Only the worker dials, so the control plane cannot tell it of new addresses.
  const condition = `if no control-plane machine is left at ${known.join(' or ')}`
  const rejoin = [
    { command: 'skedia down', why: condition },
    {
      command: 'skedia token --role worker',
      why: `on another machine, ${condition}; then run its output here`,
    },
  ]
  return {
    code: 'machine-unreachable',
    severity: 'warning',
    message: `machine ${address} ${isJoining ? 'has not finished joining' : 'is unreachable'}`,
    fixes: [
      isJoining && !isWorker(cluster)
        ? { command: `skedia token --role ${role}`, why: `then run its output on ${address}` }
        : { command: 'skedia status', why: `on ${address}` },
      ...(isWorker(cluster) ? rejoin : [remove]),
    ],
  }
}

/**
 * A worker is less trusted: it reports only its own processes, and cannot suggest commands to the operator.
 */
function restrictToWorker({ number }: MachineRecord, report: MachineReport): MachineReport {
  const processes = [
    ['f', 'front'],
    ['n', 'kubelet'],
    ['p', 'proxy'],
  ] as const
  const observations = processes
    .map(([letter, kind]): ProcessObservation | undefined => {
      const name = `${letter}${number}`
      const { view, health } = report.observations.find((one) => one.view.name === name) ?? {}
      if (view === undefined) return undefined
      return {
        view: {
          ...emptyView(name, kind),
          phase: view.phase,
          isPaused: view.isPaused,
          pid: Number(view.pid) || undefined,
          restarts: Number(view.restarts),
          startedMs: Number(view.startedMs) || undefined,
        },
        health: health && { name, ready: Boolean(health.ready) },
        isCut: false,
      }
    })
    .filter(isDefined)
  const line = (text: unknown) => String(text).replace(/\s+/g, ' ').slice(0, 200)
  return {
    version: line(report.version),
    rotation: report.rotation && {
      ...progressOf(report.rotation),
      secretDigest: /^[0-9a-f]{64}$/.exec(report.rotation.secretDigest ?? '')?.[0],
    },
    registryVersion: Number(report.registryVersion),
    wallMs: Number(report.wallMs),
    monotonicMs: Number(report.monotonicMs),
    offsetMs: Number(report.offsetMs) || 0,
    observations,
    problems: report.problems.map(({ code, message }) => ({
      code: line(code),
      severity: 'warning',
      message: line(message),
      fixes: [],
    })),
  }
}

function emptyView(name: string, kind: ProcessKind): ProcessView {
  return {
    name,
    kind,
    phase: 'running',
    pid: undefined,
    isPaused: false,
    restarts: 0,
    lastExit: undefined,
    startedMs: undefined,
    failuresInRow: 0,
  }
}
