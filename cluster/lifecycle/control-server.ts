/**
 * The supervisor's control port: JSON over HTTP on loopback, authenticated by the token in
 * `run/supervisor.json`.
 *
 *     GET  /status                      → ClusterStatus
 *     POST /act   {action, target}      → Acted
 *     POST /act-on-all   a list of them → Acted[]
 *     POST /begin   UntimedFault[]      → WireChange[], with the ids for /end
 *     POST /end   {ids}                 → WireChange[]
 *     POST /partition   GroupNames      → Acted
 *     POST /impair   Impairment         → ActiveImpairment
 *     POST /clear {ids?}                → how many frames, syncs and timers they have hit; also /mend
 *     POST /operate  OperationRequest   → one line that says what was done
 *     GET  /recovery-plan               → RecoveryPlan
 *     POST /stop                        → {} and then the cluster stops
 *
 * All other routes are the dashboard's (`cluster/dashboard/server.ts`).
 */
import type { Dashboard } from '../dashboard/index.ts'
import { scheduledIn } from '../../lib/faults/active/injector.ts'
import { rethrowRefusal } from '../supervisor/roles.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { HttpRequest, HttpResponse, Listener, Network } from '../../lib/platform/network.ts'
import { portBlockSize } from '../definition/cluster-plan.ts'
import { CliError, errorObject, exitCodes } from '../../lib/component/cli-error.ts'
import { diskError } from '../host/messages/disk-errors.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { controlRefusalOf } from '../supervisor/control-guard.ts'
import { runFaultCommand, actOnAll, runPartitionCommand } from '../supervisor/fault-commands.ts'
import type { Supervisor } from '../supervisor/supervisor.ts'
import { parseAct, parseFaults, parseGroups, readJson } from '../supervisor/control-requests.ts'
import { encodeChange } from '../supervisor/wire-fault.ts'
import { jsonResponse } from '../../lib/platform/connections/http-responses.ts'

interface ControlOptions {
  readonly network: Network
  readonly crypto: Crypto
  readonly token: string
  readonly supervisor: Supervisor
  readonly managed: ManagedCluster
  /** Called for routes that the supervisor does not handle. */
  readonly dashboard: () => Promise<Dashboard>
  readonly onStop: () => void
}

/** Serves until the listener is closed. */
export async function listenControl(options: ControlOptions, port = 0): Promise<Listener> {
  const listener = await options.network.listenHttp({
    address: { host: '127.0.0.1', port },
    tls: undefined,
    handler: { request: (request) => guarded(options, request) },
  })
  // The system may choose a port that a process of the cluster is about to need.
  const offset = listener.address.port - options.managed.cluster.basePort
  return offset >= 0 && offset < portBlockSize
    ? listenControl(options).finally(() => listener.close())
    : listener
}

async function guarded(options: ControlOptions, request: HttpRequest): Promise<HttpResponse> {
  const refusal = controlRefusalOf(request, options)
  if (refusal !== undefined) return jsonResponse(refusal.status, { message: refusal.message })
  try {
    return await route(options, request).catch(rethrowRefusal)
  } catch (thrown) {
    const error = diskError(thrown) ?? thrown
    if (error instanceof CliError) return jsonResponse(409, errorObject(error))
    return jsonResponse(500, {
      v: 1,
      type: 'error',
      code: 'E_BUG',
      message: messageOf(error),
      exitCode: exitCodes.bug,
    })
  }
}

async function route(options: ControlOptions, request: HttpRequest): Promise<HttpResponse> {
  const path = `${request.method} ${request.url}`
  switch (path) {
    case 'GET /status':
      return jsonResponse(200, await options.supervisor.status())
    case 'POST /act': {
      const { action, target } = parseAct(await readJson(request))
      return jsonResponse(200, await runFaultCommand(options.supervisor, action, target))
    }
    case 'POST /act-on-all': {
      const acts = [await readJson(request)].flat().map(parseAct)
      const targets = acts.map(({ target }) => target)
      return jsonResponse(200, await actOnAll(options.supervisor, parseAct(acts[0] ?? {}).action, targets))
    }
    case 'POST /begin': {
      const begun = await scheduledIn(options.supervisor.faults).begin(parseFaults(await readJson(request)))
      const changes = begun.map((one) => one && encodeChange(one))
      return jsonResponse(200, changes)
    }
    case 'POST /end': {
      const ended = await options.supervisor.faults.endByIds(parseIds(await readJson(request)) ?? [])
      return jsonResponse(200, ended.map(encodeChange))
    }
    case 'POST /partition':
      return jsonResponse(
        200,
        await runPartitionCommand(options.supervisor, parseGroups(await readJson(request))),
      )
    case 'POST /impair':
      return jsonResponse(200, await options.supervisor.faults.impair(await readJson(request)))
    case 'POST /clear':
    case 'POST /mend':
      return jsonResponse(200, await options.supervisor.faults.clear(parseIds(await readJson(request))))
    case 'POST /operate': {
      const { runRequest } = await import('../operations/operations.ts')
      return jsonResponse(200, await runRequest(options.managed, await readJson(request)))
    }
    case 'GET /recovery-plan':
      return jsonResponse(
        200,
        await (await import('../operations/rebuild/recovery.ts')).planRecovery(options.managed),
      )
    case 'POST /stop':
      options.onStop()
      return jsonResponse(200, {})
    default: {
      const { method, url } = request
      const response = await (await options.dashboard()).handle({
        method,
        url,
        json: () => readJson(request),
      })
      return response ?? jsonResponse(404, { message: `unknown route ${path}` })
    }
  }
}

function parseIds(parsed: unknown): readonly number[] | undefined {
  if (typeof parsed === 'object' && parsed !== null) {
    if (!('ids' in parsed)) return undefined
    if (Array.isArray(parsed.ids) && parsed.ids.every(Number.isInteger)) return parsed.ids
  }
  throw new CliError({
    code: 'E_USAGE',
    message: 'POST /clear needs {ids}, or {} for all',
    found: JSON.stringify(parsed).slice(0, 200),
  })
}
