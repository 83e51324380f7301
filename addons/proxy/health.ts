/** kube-proxy's `/healthz` and `/livez`. Source: `pkg/proxy/healthcheck/proxy_health.go` and KEP-3836. */
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { Node } from '../../lib/api/persisted.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'

export interface RulesHealth {
  /** False once a change has waited for two sync periods. */
  readonly isHealthy: boolean
  /** The RFC 3339 time of the last successful sync. */
  readonly lastUpdated: string | undefined
}

interface HealthFacts extends RulesHealth {
  readonly families: readonly IpFamily[]
  readonly node: Node | undefined
  readonly nowMs: number
}

const goZeroTime = '0001-01-01T00:00:00Z'

/** Only `/healthz` fails for a node that is going away, so that load balancers drain it. Pure. */
export function healthResponse(path: '/healthz' | '/livez', facts: HealthFacts): HttpResponse {
  const { isHealthy: healthy, lastUpdated, families } = facts
  const nodeEligible = path === '/healthz' ? isEligible(facts.node) : undefined
  const isOk = healthy && nodeEligible !== false
  const currentTime = formatTime(facts.nowMs)
  return {
    status: isOk ? 200 : 503,
    headers: { 'content-type': 'application/json', 'x-content-type-options': 'nosniff' },
    body: JSON.stringify({
      lastUpdated: isOk ? currentTime : (lastUpdated ?? goZeroTime),
      ...{ currentTime, nodeEligible, healthy },
      status: lastUpdated && Object.fromEntries(families.map((family) => [family, { lastUpdated, healthy }])),
    }),
  }
}

function isEligible(node: Node | undefined): boolean {
  if (node === undefined || node.metadata.deletionTimestamp) return false
  return !node.spec.taints?.some(({ key }) => key === 'ToBeDeletedByClusterAutoscaler')
}
