/**
 * A client takes a 404 to mean that its object was deleted. So before a request for an unknown API is routed,
 * this replica catches up with the store's CRDs and APIServices. If it cannot, the request fails with 5xx.
 */
import { apiOfPath } from './aggregation/remote-api.ts'
import type { Parts } from './parts.ts'
import type { Exchange } from './pipeline/exchange.ts'
import type { RequestInfo } from './pipeline/request-info.ts'

export function withCurrentApis<R>(
  parts: Parts,
  route: (exchange: Exchange) => Promise<R>,
): (exchange: Exchange) => Promise<R> {
  const { aggregator, customResources } = parts
  const catchUp = ({ signal }: Exchange) =>
    Promise.all([customResources.catchUp(signal), aggregator.catchUp(signal)])
  return (exchange) =>
    isOfUnknownApi(parts, exchange.info) ? catchUp(exchange).then(() => route(exchange)) : route(exchange)
}

function isOfUnknownApi({ kinds, aggregator }: Parts, info: RequestInfo): boolean {
  if (info.isResource && kinds.find(info.group, info.version, info.resource)) return false
  const api = aggregator.find(info.path) ? undefined : apiOfPath(info.path)
  if (api === undefined) return false
  const isLocal = kinds
    .all()
    .some(({ group, version }) => group === api.group && ['', version].includes(api.version))
  return info.isResource || !isLocal
}
