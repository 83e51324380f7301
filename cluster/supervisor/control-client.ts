/** The client of the supervisor's control port. */
import { trusted } from '../../api/meta/json.ts'
import type { ByteSource, HttpClient } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { CliError, type ErrorCode, errorCodes, type Fix } from '../messages/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import type { ActiveImpairment, Impairment, Partition } from '../faults/impairment.ts'
import { fetchText, readText } from '../health/http-text.ts'
import { clusterFlag } from '../messages/hints.ts'
import type { FoundCluster } from '../directory/location.ts'
import { type OperationRequest, operationTimeoutMs, type RecoveryPlan } from '../operations/protocol.ts'
import type { ClusterStatus } from './cluster-status.ts'
import { type ControlFile, readControlFile } from './control-file.ts'
import type { Acted, Action } from './supervisor.ts'

type ControlPlatform = Pick<Platform, 'clock' | 'files' | 'processes' | 'network'>

/** Longer than any wait of the supervisor for a process. */
const requestTimeoutMs = 15_000

export interface ControlClient {
  readonly supervisorPid: number
  status(): Promise<ClusterStatus>
  operate(request: OperationRequest): Promise<string>
  planRecovery(): Promise<RecoveryPlan>
  act(action: Action, target: string): Promise<Acted>
  /** It survives member restarts, until it is removed or one of its members is healed. */
  impair(impairment: Impairment | Partition): Promise<ActiveImpairment>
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
export function connectControl(platform: ControlPlatform, found: FoundCluster): ControlClient | undefined {
  const path = clusterPaths(found.dir).control
  const control = readControlFile(platform, path)
  if (control === undefined) return undefined
  const client = platform.network.httpClient({ connectTimeoutMs: 2_000 })
  return {
    supervisorPid: control.pid,
    status: async () => {
      // A supervisor of release 0.2.0 or older reports no problems.
      const status = await call<Omit<ClusterStatus, 'problems'>>(platform, client, control, 'GET', 'status')
      return { problems: [], ...status }
    },
    operate: (request) => call<string>(platform, client, control, 'POST', 'operate', request),
    planRecovery: () => call<RecoveryPlan>(platform, client, control, 'GET', 'recovery-plan'),
    act: (action, target) => call<Acted>(platform, client, control, 'POST', 'act', { action, target }),
    impair: (impairment) => call<ActiveImpairment>(platform, client, control, 'POST', 'impair', impairment),
    clear: (ids) => call<number>(platform, client, control, 'POST', 'mend', { ids }),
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
      await call<unknown>(platform, client, control, 'POST', 'stop')
    },
    isAlive: () => readControlFile(platform, path) !== undefined,
    close: () => client.close(),
  }
}

/** As `connectControl`. @throws CliError E_NOT_RUNNING */
export function requireControl(platform: ControlPlatform, found: FoundCluster): ControlClient {
  const control = connectControl(platform, found)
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

function addressed(
  { port, token }: ControlFile,
  path: string,
): { readonly url: string; readonly headers: Readonly<Record<string, string>> } {
  return {
    url: `http://127.0.0.1:${port}/${path}`,
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
  }
}

async function call<T>(
  platform: ControlPlatform,
  client: HttpClient,
  control: ControlFile,
  method: string,
  path: string,
  body?: unknown,
): Promise<T> {
  const { status, text } = await fetchText(platform, client, {
    method,
    ...addressed(control, path),
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    timeoutMs: path === 'operate' ? operationTimeoutMs : requestTimeoutMs,
  })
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
