/**
 * etcd's health endpoints. `/health` returns one JSON status for the member. `/livez` and `/readyz` run named
 * checks, each of which also has its own path. `?verbose` lists the checks and `?exclude=` skips one.
 *
 * Source: etcd `server/etcdserver/api/etcdhttp/health.go` (3.5.11, 3.6).
 */
import type { Metrics } from '../../../lib/platform/metrics.ts'
import type { HttpRequest, HttpResponse } from '../../../lib/platform/network.ts'
import type { AlarmType } from '../../alarm/alarm-table.ts'
import type { StoreService } from '../service.ts'

const plain = { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' }

/** Resolves with the reason for failure, or undefined if healthy. */
type Check = () => Promise<string | undefined>

export interface HealthPaths {
  /** Returns undefined if the path is not a health endpoint. */
  respond(request: HttpRequest): Promise<HttpResponse> | undefined
}

export function createHealthPaths(parts: {
  readonly service: StoreService
  readonly metrics: Metrics
}): HealthPaths {
  const { service } = parts
  const count = createHealthMetrics(parts.metrics)
  const registries: Readonly<Record<string, Readonly<Record<string, Check>>>> = {
    livez: { serializable_read: () => readCheck(service, true) },
    readyz: {
      data_corruption: () => Promise.resolve(alarmCheck(service, 'corrupt')),
      serializable_read: () => readCheck(service, true),
      linearizable_read: () => readCheck(service, false),
      non_learner: () => Promise.resolve(service.status().isLearner ? 'member is a learner' : undefined),
    },
  }
  return {
    respond: (request) => {
      const url = new URL(request.url, 'http://member')
      const [, root = '', name] = url.pathname.split('/')
      if (url.pathname === '/health')
        return onGet(request, async () => count.health(await health(service, url.searchParams)))
      const checks = registries[root]
      if (checks === undefined) return undefined
      const chosen = name === undefined ? checks : pick(checks, name)
      if (chosen === undefined) return undefined
      return onGet(request, async () => {
        const results = await run(chosen, url.searchParams.getAll('exclude'))
        count.checks(root, results)
        return report(results, url.searchParams.has('verbose'))
      })
    },
  }
}

function onGet(request: HttpRequest, respond: () => Promise<HttpResponse>): Promise<HttpResponse> {
  if (request.method === 'GET') return respond()
  return Promise.resolve({ status: 405, headers: { ...plain, allow: 'GET' }, body: 'Method Not Allowed\n' })
}

function pick(checks: Readonly<Record<string, Check>>, name: string): Record<string, Check> | undefined {
  const check = Object.hasOwn(checks, name) ? checks[name] : undefined
  return check === undefined ? undefined : { [name]: check }
}

interface CheckResult {
  readonly name: string
  readonly failure: string | undefined
}

async function run(
  checks: Readonly<Record<string, Check>>,
  excluded: readonly string[],
): Promise<readonly CheckResult[]> {
  const names = Object.keys(checks).filter((name) => !excluded.includes(name))
  return Promise.all(names.map(async (name) => ({ name, failure: await checks[name]?.() })))
}

function report(results: readonly CheckResult[], isVerbose: boolean): HttpResponse {
  const lines = results.map(({ name, failure }) =>
    failure === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`,
  )
  if (results.some(({ failure }) => failure !== undefined))
    return { status: 503, headers: plain, body: `${lines.join('')}\n` }
  return { status: 200, headers: plain, body: `${isVerbose ? lines.join('') : ''}ok\n` }
}

function alarmCheck(service: StoreService, type: Exclude<AlarmType, 'none'>): string | undefined {
  const isRaised = service.replica.alarms().some(({ alarm }) => alarm === type)
  return isRaised ? `alarm activated: ${type.toUpperCase()}` : undefined
}

/** Reads a key, as a client would. */
function readCheck(service: StoreService, serializable: boolean): Promise<string | undefined> {
  return new Promise((resolve) => {
    const request = { key: new Uint8Array([0]), keysOnly: true, limit: 1, serializable }
    service.kv.range(request, (result) => resolve(result instanceof Error ? result.message : undefined))
  })
}

async function health(service: StoreService, query: URLSearchParams): Promise<string | undefined> {
  const excluded = query.getAll('exclude')
  const serializable = query.get('serializable') === 'true'
  const alarm = service.replica.alarms().find((one) => !excluded.includes(one.alarm.toUpperCase()))
  if (alarm !== undefined) return `ALARM ${alarm.alarm.toUpperCase()}`
  if (!serializable && service.replica.leaderHint().leaderId === undefined) return 'RAFT NO LEADER'
  const failure = await readCheck(service, serializable)
  return failure === undefined ? undefined : `RANGE ERROR:${failure}`
}

/** Records each result under etcd's metric names and builds its response. */
function createHealthMetrics(metrics: Metrics) {
  const success = metrics.counter({
    name: 'etcd_server_health_success',
    help: 'The total number of successful health checks',
  })
  const failures = metrics.counter({
    name: 'etcd_server_health_failures',
    help: 'The total number of failed health checks',
  })
  const labels = ['type', 'name', 'status']
  const total = metrics.counter({
    name: 'etcd_server_healthchecks_total',
    help: 'The total number of each healthcheck',
    labels,
  })
  const last = metrics.gauge({
    name: 'etcd_server_healthcheck',
    help: 'The result of each kind of healthcheck.',
    labels: ['type', 'name'],
  })
  return {
    health: (reason: string | undefined): HttpResponse => {
      const body = JSON.stringify({ health: String(reason === undefined), reason: reason ?? '' })
      if (reason === undefined) success.add(1)
      else failures.add(1)
      return reason === undefined
        ? { status: 200, headers: plain, body }
        : { status: 503, headers: plain, body: `${body}\n` }
    },
    checks: (type: string, results: readonly CheckResult[]): void => {
      for (const { name, failure } of results) {
        total.add(1, { type, name, status: failure === undefined ? 'success' : 'error' })
        last.set(failure === undefined ? 1 : 0, { type, name })
      }
    },
  }
}
