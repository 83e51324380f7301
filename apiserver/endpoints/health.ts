/**
 * Serves /livez, /healthz and /readyz, with `?verbose`, `?exclude=` and per-check paths. Liveness does not
 * depend on the store. Readiness requires store quorum and completed initialization.
 *
 * The root endpoints name a failed check but withhold the reason, which is served at the check's own path.
 * Source: k8s.io/apiserver/pkg/server/healthz.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { withDeadline } from '../../lib/platform/clock.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import type { Parts } from '../parts.ts'
import { levelKind, schemaKind } from '../pipeline/fairness/stored-flows.ts'

interface Check {
  readonly name: string
  /** Returns the reason for failure, or undefined if the check passes. */
  readonly run: (parts: Parts) => Promise<string | undefined>
}

/** Keeps health checks responsive when the store hangs. */
const storeTimeoutMs = 2_000

const ping: Check = { name: 'ping', run: async () => undefined }

const store: Check = {
  name: 'etcd',
  run: async (parts) => {
    try {
      await withDeadline(
        {
          clock: stretched(parts.platform.clock),
          timeoutMs: storeTimeoutMs,
          attempted: 'read from the store',
        },
        (signal) => untilAborted(parts.revisions.probe(parts.platform.clock.monotonicMs()), signal),
      )
      return undefined
    } catch (error) {
      return `quorum read from the store failed: ${messageOf(error)}`
    }
  },
}

/** A check that passes once bootstrap has completed. */
function bootstrapCheck(name: string, what: string): Check {
  return {
    name: `poststarthook/${name}`,
    run: async ({ readiness }) => (readiness.isBootstrapped ? undefined : `${what} are not written yet`),
  }
}

const flows: Check = {
  name: 'poststarthook/priority-and-fairness-config-consumer',
  run: async ({ cachers }) =>
    [schemaKind, levelKind].every((kind) => cachers.for(kind).isReady)
      ? undefined
      : 'FlowSchemas and PriorityLevelConfigurations are not loaded',
}

const kms: Check = {
  name: 'kms-providers',
  run: async ({ kmsPlugins }) =>
    (await Promise.all(kmsPlugins.map((plugin) => plugin.problem()))).find(
      (problem) => problem !== undefined,
    ),
}

const additions: Check = {
  name: 'poststarthook/additions',
  run: async ({ config }) => (config.areAdditionsReady?.() ? undefined : 'other components are starting'),
}

const shutdown: Check = {
  name: 'shutdown',
  run: async (parts) => (parts.readiness.isShuttingDown ? 'the apiserver is shutting down' : undefined),
}

const needed = [
  ping,
  store,
  bootstrapCheck('rbac/bootstrap-roles', 'bootstrap roles and system objects'),
  bootstrapCheck('scheduling/bootstrap-system-priority-classes', 'priority classes'),
  bootstrapCheck('priority-and-fairness-config-producer', 'flow schemas and priority levels'),
  flows,
  kms,
  additions,
]
const checksByPath: Readonly<Record<string, readonly Check[]>> = {
  livez: [ping],
  healthz: needed,
  readyz: [...needed, shutdown],
}

/** Returns undefined if the path is not a health endpoint. */
export async function serveHealth(
  parts: Parts,
  path: string,
  query: URLSearchParams,
): Promise<HttpResponse | undefined> {
  const [root = '', ...rest] = path.split('/').filter((segment) => segment !== '')
  const all = Object.hasOwn(checksByPath, root) ? checksByPath[root] : undefined
  const checks = all
    ?.filter((check) => check !== kms || parts.kmsPlugins.length > 0)
    .filter((check) => check !== additions || parts.config.areAdditionsReady)
  if (!checks) return undefined
  if (rest.length > 0) return await oneCheck(parts, checks, rest.join('/'))
  const excluded = new Set(query.getAll('exclude').filter((name) => name !== ''))
  const lines: string[] = []
  let failures = 0
  for (const check of checks) {
    if (excluded.delete(check.name)) {
      lines.push(`[+]${check.name} excluded: ok`)
      continue
    }
    const isWell = (await check.run(parts)) === undefined
    parts.health.note({ name: check.name, type: root }, isWell)
    lines.push(isWell ? `[+]${check.name} ok` : `[-]${check.name} failed: reason withheld`)
    if (!isWell) failures += 1
  }
  if (excluded.size > 0) {
    const names = [...excluded].map((name) => JSON.stringify(name)).join(', ')
    lines.push(`warn: some health checks cannot be excluded: no matches for ${names}`)
  }
  if (failures > 0) return text(500, `${lines.join('\n')}\n${root} check failed\n`)
  return text(200, query.has('verbose') ? `${lines.join('\n')}\n${root} check passed\n` : 'ok')
}

async function oneCheck(
  parts: Parts,
  checks: readonly Check[],
  name: string,
): Promise<HttpResponse | undefined> {
  const check = checks.find((candidate) => candidate.name === name)
  if (!check) return undefined
  const problem = await check.run(parts)
  return problem === undefined ? text(200, 'ok') : text(500, `internal server error: ${problem}\n`)
}

function text(status: number, body: string): HttpResponse {
  const headers = { 'content-type': 'text/plain; charset=utf-8', 'x-content-type-options': 'nosniff' }
  return { status, headers, body }
}
