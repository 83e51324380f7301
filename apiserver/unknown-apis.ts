/**
 * A client interprets a 404 as the deletion of its object. Before this replica routes a request for an
 * unknown API, it therefore catches up with the CRDs and APIServices in the store. If it cannot catch up, the
 * request fails with a 5xx status.
 */
import type { Resource } from '../lib/api/kind.ts'
import type { GroupVersionKind } from '../lib/api/meta/schema.ts'
import { apiOfPath } from './aggregation/remote-api.ts'
import type { Parts } from './parts.ts'
import type { RequestExchange } from './pipeline/exchange.ts'
import type { RequestInfo } from './pipeline/request-info.ts'
import { isInstalled } from './resource-route.ts'

export function withCurrentApis<R>(
  parts: Parts,
  route: (exchange: RequestExchange) => Promise<R>,
): (exchange: RequestExchange) => Promise<R> {
  return (exchange) =>
    isOfUnknownApi(parts, exchange.info)
      ? catchUp(parts, exchange.signal).then(() => route(exchange))
      : route(exchange)
}

/**
 * Finds a built-in, custom or aggregated kind. If none is known, it catches up with the store and looks
 * again.
 */
export async function resourceOfKind(
  parts: Parts,
  wanted: GroupVersionKind,
  signal: AbortSignal,
): Promise<Resource | undefined> {
  const { group, version, kind } = wanted
  const find = (): Resource | undefined => {
    const remote = parts.aggregator
      .discovered()
      .find(({ api }) => api.group === group && api.version === version)
    const found = remote?.resources?.resources.find((one) => one.kind === kind && !one.name.includes('/'))
    return found
      ? { ...wanted, resource: found.name, namespaced: found.namespaced }
      : parts.kinds.findByGvk(group, version, kind)
  }
  return find() ?? (await catchUp(parts, signal).then(find))
}

function catchUp({ aggregator, customResources }: Parts, signal: AbortSignal): Promise<unknown> {
  return Promise.all([customResources.catchUp(signal), aggregator.catchUp(signal)])
}

function isOfUnknownApi({ kinds, aggregator }: Parts, info: RequestInfo): boolean {
  if (info.isResource && isInstalled({ kinds }, info)) return false
  const api = aggregator.find(info.path) ? undefined : apiOfPath(info.path)
  if (api === undefined) return false
  const isLocal = kinds
    .all()
    .some(({ group, version }) => group === api.group && ['', version].includes(api.version))
  return info.isResource || !isLocal
}
