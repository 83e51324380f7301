/** The client of the supervisor's control port. */
import { trusted } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { ByteSource } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import { CliError, type ErrorCode, errorCodes, type Fix } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type {
  ActiveImpairment,
  Impairment,
  NetworkPartition,
} from '../../lib/faults/impairments/impairment.ts'
import type { ScheduledFaults } from '../../lib/faults/active/injector.ts'
import type { GroupNames } from '../../lib/faults/active/partition.ts'
import { fetchText, readText, type TextResponse } from '../../lib/platform/connections/http-text.ts'
import { clusterFlag } from '../host/messages/hints.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { type OperationRequest, operationTimeoutMs, type RecoveryPlan } from './operation-requests.ts'
import type { ClusterStatus } from './cluster-status.ts'
import { type ControlFile, readControlFile } from '../state/directory/control-file.ts'
import type { Acted } from './fault-commands.ts'
import type { ProcessAction } from '../../lib/faults/actions.ts'
import { decodeChange, type WireChange } from './wire-fault.ts'

type ControlPlatform = Pick<Platform, 'clock' | 'files' | 'processes' | 'network'>

/** Longer than any wait of the supervisor for a process, even on a machine that is short of CPU. */
const defaultTimeoutMs = 60_000

export interface ControlClient extends ScheduledFaults {
  readonly supervisorPid: number
  status(): Promise<ClusterStatus>
  operate(request: OperationRequest): Promise<string>
  planRecovery(): Promise<RecoveryPlan>
  act(action: ProcessAction, target: string): Promise<Acted>
  /**
   * Acts on all targets at the same instant.
   * @throws CliError E_OPERATION if the supervisor is of release 0.7.0 or older
   */
  actOnAll(action: ProcessAction, targets: readonly string[]): Promise<readonly Acted[]>
  /** The partition lasts until its name, or any name in its groups, is healed. */
  partition(groups: GroupNames): Promise<Acted>
  /** The impairment survives restarts, until it is removed or one of its members is healed. */
  impair(impairment: Impairment | NetworkPartition): Promise<ActiveImpairment>
  /** Removes these impairments (default: all). @returns how many frames, syncs and timers they affected */
  clear(ids?: readonly number[]): Promise<number>
  /** The dashboard's stream, until `signal` aborts or the cluster stops. */
  events(signal: AbortSignal): Promise<ByteSource>
  /** Asks the supervisor to stop the cluster; it has not stopped yet when this resolves. */
  stop(): Promise<void>
  /** Whether the supervisor still runs. */
  isAlive(): boolean
  close(): void
}

/** Undefined if the cluster is not running. */
export function connectControl(
  platform: ControlPlatform,
  found: FoundCluster,
  userTimeoutMs?: number,
): ControlClient | undefined {
  const control = readControlFile(platform, found.dir)
  if (control === undefined) return undefined
  const timeoutMs = userTimeoutMs ?? defaultTimeoutMs
  const clock = userTimeoutMs ? platform.clock : stretched(platform.clock)
  const client = platform.network.httpClient({ connectTimeoutMs: timeoutMs })
  const isAlive = () => readControlFile(platform, found.dir)?.pid === control.pid
  const call = <T>(method: string, route: string, body?: unknown): Promise<T> =>
    unlessFrozen(platform, control.pid, (signal) =>
      fetchText({ clock }, client, {
        signal,
        method,
        ...addressed(control, route),
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
        timeoutMs: route === 'operate' ? operationTimeoutMs : timeoutMs,
      }),
    ).then(
      (response) => parseResponse<T>(response),
      (cause: unknown) => Promise.reject(noResponse(found, { cause, route, isAlive: isAlive() })),
    )
  return {
    supervisorPid: control.pid,
    status: async () => {
      // A supervisor of release 0.2.0 or older reports no problems.
      const status = await call<Omit<ClusterStatus, 'problems'>>('GET', 'status')
      return { problems: [], ...status }
    },
    operate: (request) => call<string>('POST', 'operate', request),
    planRecovery: () => call<RecoveryPlan>('GET', 'recovery-plan'),
    act: (action, target) => call<Acted>('POST', 'act', { action, target }),
    actOnAll: (action, targets) =>
      call(
        'POST',
        'act-on-all',
        targets.map((target) => ({ action, target })),
      ),
    begin: async (faults) =>
      (await call<(WireChange | null)[]>('POST', 'begin', faults)).map((one) => one && decodeChange(one)),
    end: async (ids) => (await call<WireChange[]>('POST', 'end', { ids })).map(decodeChange),
    partition: (groups) => call<Acted>('POST', 'partition', groups),
    impair: (impairment) => call<ActiveImpairment>('POST', 'impair', impairment),
    clear: (ids) => call<number>('POST', 'mend', { ids }),
    events: async (signal) => {
      const { status, body } = await client.request({
        method: 'GET',
        ...addressed(control, 'events'),
        signal,
      })
      if (status !== 200) throw errorFrom(JSON.parse(await readText(body)))
      return body
    },
    stop: async () => {
      await call<unknown>('POST', 'stop')
    },
    isAlive,
    close: () => client.close(),
  }
}

/** As `connectControl`. @throws CliError E_NOT_RUNNING */
export function requireControl(
  platform: ControlPlatform,
  found: FoundCluster,
  timeoutMs?: number,
): ControlClient {
  const control = connectControl(platform, found, timeoutMs)
  if (control !== undefined) return control
  throw notRunning(found)
}

export function notRunning(found: FoundCluster): CliError {
  const { name } = found.cluster
  return new CliError({
    code: 'E_NOT_RUNNING',
    message: `cluster ${name} is not running`,
    found: `${clusterPaths(found.dir).control} names no running supervisor`,
    fixes: [
      {
        command: `skedia up${clusterFlag({ name, dir: found.dir })}`,
        why: 'start it with its existing data',
      },
    ],
  })
}

/**
 * Fails a call early if SIGSTOP has frozen the supervisor, which then cannot respond however long the call
 * waits. The watchdog of a detached cluster acts even sooner.
 */
function unlessFrozen<T>(
  { clock, processes }: ControlPlatform,
  pid: number,
  call: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const frozen = new AbortController()
  const check = (): void => {
    timer = clock.setTimer(deadlinesMs.call, check)
    if (processes.find(pid)?.state !== 'T') return
    frozen.abort(
      new CliError({
        code: 'E_TIMEOUT',
        message: 'the supervisor does not respond, so the API address does not either',
        found: `process ${pid} is stopped`,
        fixes: [{ command: `kill -CONT ${pid}`, why: 'let it continue' }],
      }),
    )
  }
  let timer = clock.setTimer(deadlinesMs.call, check)
  return call(frozen.signal).finally(() => timer.cancel())
}

function addressed(
  { port, token }: ControlFile,
  path: string,
): { readonly url: string; readonly headers: Readonly<Record<string, string>> } {
  return {
    url: `http://127.0.0.1:${port}/${path}`,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
  }
}

function noResponse(
  found: FoundCluster,
  { cause, route, isAlive }: { readonly cause: unknown; readonly route: string; readonly isAlive: boolean },
): CliError {
  if (cause instanceof CliError) return cause
  const outcome = route === 'operate' ? '; the next start finishes or undoes the operation' : ''
  const isTimeout = cause instanceof DeadlineExceeded
  return new CliError({
    code: isTimeout ? 'E_TIMEOUT' : 'E_NOT_RUNNING',
    message: `the supervisor of cluster ${found.cluster.name} ${isAlive ? 'does not respond' : 'has exited'}`,
    found: messageOf(cause) + (isAlive ? '' : outcome),
    fixes: isAlive
      ? [
          { command: 'skedia status', why: 'try again' },
          { command: 'skedia down', why: 'or stop it' },
        ]
      : [{ command: 'skedia status', why: 'its watchdog may have replaced it' }, ...notRunning(found).fixes],
    cause,
  })
}

function parseResponse<T>({ status, text }: TextResponse): T {
  const parsed: unknown = JSON.parse(text)
  // Responses come from Skedia's own supervisor and are not validated.
  if (status === 200) return trusted<T>(parsed)
  if (status === 404)
    throw new CliError({
      code: 'E_OPERATION',
      message: 'the cluster runs an older release that lacks this command',
      fixes: [{ command: 'skedia upgrade' }],
    })
  throw errorFrom(parsed)
}

export function errorFrom(parsed: unknown): Error {
  if (typeof parsed !== 'object' || parsed === null || !('message' in parsed))
    return new Error(JSON.stringify(parsed))
  const code = 'code' in parsed && isErrorCode(parsed.code) ? parsed.code : 'E_BUG'
  return new CliError({
    code,
    message: String(parsed.message),
    found: 'found' in parsed && typeof parsed.found === 'string' ? parsed.found : undefined,
    fixes: 'fix' in parsed && Array.isArray(parsed.fix) ? trusted<Fix[]>(parsed.fix) : [],
  })
}

function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === 'string' && value in errorCodes
}
