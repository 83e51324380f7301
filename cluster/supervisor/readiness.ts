/**
 * Waits until a cluster is Ready: every process is ready, the store has committed a write, pods can be
 * created, and the API reports every node as Ready.
 *
 * A process that exits `failuresMax` times in a row is reported as missing instead, so that one broken member
 * does not block the others.
 */
import { sleep } from '../../lib/platform/clock.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { HttpClient, TlsIdentity } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { type ClusterFile, isWorker, type ProcessKind } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { etcdReadyText } from '../state/store/etcd-engine.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { memberStatusOf, type ProcessObservation } from './observation.ts'
import { idleStopwatch } from '../host/start-deadline.ts'
import { failuresMax } from '../host/supervised-process.ts'
import { isDiverged } from './quorum-diagnosis.ts'
import type { Supervisor } from './supervisor.ts'
import { nodeNameOfId } from '../definition/node-identity.ts'

const followTimeoutMinMs = 5_000
const slowStartMs = 5_000
/** Polling competes with the starting processes for CPU time. */
const pollMs = 120

/** A startup stage. `reached` returns its summary once it is complete. */
export interface StartupStage {
  readonly name: string
  /** Only these kinds of process are polled, to leave CPU time for startup. */
  readonly kinds: readonly ProcessKind[]
  readonly reached: (observations: readonly ProcessObservation[]) => Promise<string | undefined>
}

export interface ReadinessOptions {
  readonly platform: Platform
  readonly cluster: ClusterFile
  readonly supervisor: Supervisor
  readonly adminTls: TlsIdentity
  readonly timeoutMs: number
  /** The user has not set the timeout, so a slow machine may extend it. */
  readonly canExtendTimeout?: boolean
  readonly signal: AbortSignal
  /** Returns whether the built-in objects exist. */
  readonly ensureAddons: () => Promise<boolean>
  /** Called once per stage, in order. */
  readonly onStage: (name: string, detail: string, ms: number) => void
}

/** `missing` names the processes or the stage that did not become ready. */
export interface ClusterReadiness {
  readonly missing: readonly string[]
  readonly timedOut: boolean
}

/** Polls until every stage is complete or the timeout expires. @throws the signal's reason */
export async function awaitReady(options: ReadinessOptions): Promise<ClusterReadiness> {
  const { platform, supervisor } = options
  const api = platform.network.httpClient({ tls: options.adminTls, connectTimeoutMs: options.timeoutMs })
  const stages = stagesOf(options, api)
  const startMs = platform.clock.monotonicMs()
  let stageStartMs = startMs
  const countedMs = idleStopwatch(platform)
  try {
    for (const stage of stages) {
      for (;;) {
        const observed = await supervisor.observe(stage.kinds)
        const detail = await stage.reached(observed)
        const nowMs = platform.clock.monotonicMs()
        // Inspect the processes only once the start is slow, because on macOS that needs a run of `ps`.
        const isSlow = options.canExtendTimeout && nowMs - startMs > slowStartMs
        const starting = observed.flatMap(
          ({ view }) => (isSlow && view.failuresInRow === 0 && view.pid) || [],
        )
        const isLate = countedMs(starting) > options.timeoutMs
        if (detail !== undefined) {
          if (!hasLostEveryKubelet(observed)) options.onStage(stage.name, detail, nowMs - stageStartMs)
          stageStartMs = nowMs
          break
        }
        if (isLate) {
          const silent = unready(await supervisor.observe())
          return { missing: silent.length > 0 ? silent : [stage.name], timedOut: true }
        }
        await sleep(platform.clock, pollMs, options.signal)
      }
    }
    const elapsedMs = platform.clock.monotonicMs() - startMs
    const leftMs = options.timeoutMs - countedMs([])
    // A slow start means that the machine is slow, so the members get more time to follow the leader too.
    const detached = await detachedMembers(options, Math.max(followTimeoutMinMs, Math.min(elapsedMs, leftMs)))
    const missing = [...new Set([...detached, ...givenUp(await supervisor.observe())])]
    return missing.length > 0
      ? { missing, timedOut: false }
      : await awaitServing({ ...options, timeoutMs: leftMs })
  } finally {
    api.close()
  }
}

/**
 * Waits until `status` would report no missing quorum, apiserver or leader, which can be lost again during
 * startup.
 */
export async function awaitServing({
  platform: { clock },
  supervisor,
  timeoutMs,
  signal,
}: Pick<ReadinessOptions, 'platform' | 'supervisor' | 'timeoutMs' | 'signal'>): Promise<ClusterReadiness> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const { problems } = await supervisor.status()
    const missing = problems
      .filter(({ code }) => code.startsWith('no-'))
      .map(({ code }) => code.slice('no-'.length))
    if (missing.length === 0 || clock.monotonicMs() > deadlineMs)
      return { missing, timedOut: missing.length > 0 }
    await sleep(clock, pollMs, signal)
  }
}

/** Members that run but do not follow the leader, for example because their peers refuse them. */
async function detachedMembers(
  { platform: { clock }, supervisor, signal }: ReadinessOptions,
  timeoutMs: number,
): Promise<readonly string[]> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const detached = (await supervisor.observe(['store'])).filter(
      (one) => !isGivenUp(one) && memberStatusOf(one)?.leaderId === undefined,
    )
    if (detached.length === 0 || clock.monotonicMs() > deadlineMs)
      return detached.map(({ view }) => view.name)
    await sleep(clock, pollMs, signal)
  }
}

function stagesOf(options: ReadinessOptions, api: HttpClient): readonly StartupStage[] {
  const managers = ['controller-manager', 'scheduler'] as const
  const onNodes = ['kubelet', 'proxy'] as const
  const stages: readonly StartupStage[] = [
    ...storeStages(options),
    {
      name: 'apiservers, front',
      kinds: ['apiserver', 'front'],
      reached: async (all) => whenReady(all, 'ready'),
    },
    {
      name: 'controllers, scheduler',
      kinds: managers,
      reached: async (all) => {
        // With several machines, the leaders can be elsewhere.
        const leaders = options.cluster.machine ? whenReady(all, 'ready') : leadersOf(all, managers)
        // Pods are rejected until a controller has created this ServiceAccount.
        const account =
          leaders && (await readApi(options, api, '/api/v1/namespaces/default/serviceaccounts/default'))
        return account !== undefined && (await options.ensureAddons()) ? leaders : undefined
      },
    },
    {
      name: options.cluster.runtime.kind === 'runc' ? 'nodes' : 'nodes (fake runtime)',
      kinds: onNodes,
      reached: async (all) => {
        if (all.length === 0) return 'none requested'
        return whenReady(all, 'ready') === undefined ? undefined : readyNodes(options, api, all)
      },
    },
  ]
  return isWorker(options.cluster) ? stages.slice(-1) : stages
}

function storeStages({ cluster, supervisor }: ReadinessOptions): readonly StartupStage[] {
  if (cluster.etcd) {
    const reached = async () => etcdReadyText((await supervisor.observeEtcd()) ?? [])
    return [{ name: 'etcd', kinds: [], reached }]
  }
  return [
    { name: 'members', kinds: ['store'], reached: async (all) => whenReady(all, 'listening') },
    {
      name: 'election',
      kinds: ['store'],
      reached: async (all) =>
        electedLeader(all) ?? (cluster.machine && votingMember(supervisor.cluster, all)),
    },
  ]
}

function whenReady(all: readonly ProcessObservation[], word: string): string | undefined {
  const group = all.filter((one) => !isGivenUp(one))
  if (group.length === 0 || !group.every((one) => one.health?.ready)) return undefined
  return `${group.map((one) => one.view.name).join(' ')} ${word}`
}

function votingMember(cluster: ClusterFile, [own]: readonly ProcessObservation[]): string | undefined {
  const status = own && memberStatusOf(own)
  return status?.leaderId && !cluster.membership?.joining
    ? `${status.name} votes in term ${status.term}`
    : undefined
}

function electedLeader(all: readonly ProcessObservation[]): string | undefined {
  for (const one of all) {
    const status = memberStatusOf(one)
    // A leader's first entry is a no-op, so any applied index proves that a majority has written.
    if (status?.role === 'leader' && status.appliedIndex > 0) {
      return `${one.view.name} leads term ${status.term}, ${status.appliedIndex} committed`
    }
  }
  return undefined
}

/** Standby replicas are ready too, so this also requires a leader of each kind. */
function leadersOf(all: readonly ProcessObservation[], kinds: readonly ProcessKind[]): string | undefined {
  if (whenReady(all, '') === undefined) return undefined
  const leaders = kinds.map((kind) => all.find((one) => one.view.kind === kind && one.health?.leading))
  if (leaders.some((leader) => leader === undefined)) return undefined
  return `leases held by ${leaders.map((leader) => leader?.view.name).join(', ')}`
}

async function readyNodes(
  options: ReadinessOptions,
  api: HttpClient,
  all: readonly ProcessObservation[],
): Promise<string | undefined> {
  const { cluster } = options
  const wanted = [
    ...all
      .filter((one) => one.view.kind === 'kubelet' && !isGivenUp(one) && one.view.name !== 'fake')
      .map((one) => nodeNameOfId(cluster, one.view.name)),
    ...Array.from({ length: cluster.shape.fakeNodes }, (_, index) => `fake-${index + 1}`),
  ]
  const list = await readApi(options, api, '/api/v1/nodes')
  const ready = new Set(namesOfReadyNodes(list))
  if (list === undefined || !wanted.every((name) => ready.has(name))) return undefined
  return wanted.length > 4 ? `${wanted.length} Ready` : `${wanted.join(' ')} Ready`
}

async function readApi(
  { platform, cluster, signal, timeoutMs }: ReadinessOptions,
  api: HttpClient,
  path: string,
): Promise<unknown> {
  try {
    const url = `${endpointOf(cluster)}${path}`
    const { status, text } = await fetchText(platform, api, {
      url,
      timeoutMs: Math.min(timeoutMs, Math.max(5_000, timeoutMs / 4)),
      signal,
    })
    return status === 200 ? JSON.parse(text) : undefined
  } catch {
    return undefined // no apiserver is reachable yet
  }
}

/** Names of the nodes in a NodeList whose condition Ready is True. */
export function namesOfReadyNodes(list: unknown): readonly string[] {
  const items = field(list, 'items')
  if (!Array.isArray(items)) return []
  return items
    .map((node: unknown) => {
      const conditions = field(field(node, 'status'), 'conditions')
      const isReady =
        Array.isArray(conditions) &&
        conditions.some((one: unknown) => field(one, 'type') === 'Ready' && field(one, 'status') === 'True')
      const name = field(field(node, 'metadata'), 'name')
      return isReady && typeof name === 'string' ? name : undefined
    })
    .filter(isDefined)
}

function field(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined
  return Object.entries(value).find(([key]) => key === name)?.[1]
}

function isGivenUp(one: ProcessObservation): boolean {
  return isDiverged(one) || (!one.health?.ready && one.view.failuresInRow >= failuresMax)
}

/** Without a kubelet there is no node to wait for, which must not count as a success. */
function hasLostEveryKubelet(all: readonly ProcessObservation[]): boolean {
  const kubelets = all.filter(({ view }) => view.kind === 'kubelet')
  return kubelets.length > 0 && kubelets.every(isGivenUp)
}

function givenUp(all: readonly ProcessObservation[]): readonly string[] {
  return all.filter(isGivenUp).map((one) => one.view.name)
}

function unready(all: readonly ProcessObservation[]): readonly string[] {
  return all.filter((one) => !one.health?.ready).map((one) => one.view.name)
}
