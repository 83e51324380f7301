/**
 * A client takes a 404 to mean that its object was deleted. So before a request for an unknown API is routed,
 * this replica catches up with the store's CRDs and APIServices. If it cannot, the request fails with 5xx.
 */
import { serviceUnavailable } from '../api/meta/status.ts'
import { apiOfPath } from './aggregation/remote-api.ts'
import type { Parts } from './parts.ts'
import type { Exchange } from './pipeline/exchange.ts'
import type { RequestInfo } from './pipeline/request-info.ts'

export function withCurrentApis<R>(
  parts: Parts,
  route: (exchange: Exchange) => Promise<R>,
): (exchange: Exchange) => Promise<R> {
  const { aggregator, customResources } = parts
  const catchUp = async ({ info, signal }: Exchange): Promise<void> => {
    await Promise.all([customResources.catchUp(signal), aggregator.catchUp(signal)])
    const api = unknownApiOf(parts, info)
    if (api?.version === '' && aggregator.isUnavailable(api.group))
      throw serviceUnavailable(`no server of the API group ${api.group} is available`)
  }
  return (exchange) =>
    unknownApiOf(parts, exchange.info) ? catchUp(exchange).then(() => route(exchange)) : route(exchange)
}

function unknownApiOf({ kinds, aggregator }: Parts, info: RequestInfo): ReturnType<typeof apiOfPath> {
  if (info.isResource && kinds.find(info.group, info.version, info.resource)) return undefined
  const api = aggregator.find(info.path) ? undefined : apiOfPath(info.path)
  if (api === undefined || info.isResource) return api
  const isLocal = kinds
    .all()
    .some(({ group, version }) => group === api.group && ['', version].includes(api.version))
  return isLocal ? undefined : api
}
