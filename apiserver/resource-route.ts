/** Routes a resource request: resolves the kind, checks that it supports the verb, and calls the handler. */
import { componentStatuses } from '../lib/api/core/component-status.ts'
import { subresourcesOf } from '../lib/api/meta/kind-definition.ts'
import { methodNotSupported, pageNotFound } from '../lib/api/meta/status.ts'
import type { Verb } from '../lib/api/kind.ts'
import type { HttpResponse } from '../lib/platform/network.ts'
import { serveComponentStatuses } from './component-statuses.ts'
import { SchemaOutdated, withCurrentSchema } from './custom-resources/current-schema.ts'
import { recordDeprecatedUse } from './endpoints/server-metrics.ts'
import { withPresence } from './leadership/presence.ts'
import type { RequestExchange } from './pipeline/exchange.ts'
import type { RequestInfo } from './pipeline/request-info.ts'
import type { Parts } from './parts.ts'
import { metricsGroup } from './resource-metrics/kinds.ts'
import { serveResourceMetrics } from './resource-metrics/resource-metrics.ts'
import { actionOf, findSubresource } from './subresources/catalog.ts'
import { createVerb } from './verbs/create.ts'
import { deleteCollectionVerb, deleteVerb } from './verbs/delete.ts'
import { getVerb } from './verbs/get.ts'
import { listObjects } from './verbs/list.ts'
import { parseListOptions, parseSelection, refuseInitialEvents } from './verbs/list-options.ts'
import { listResponse } from './verbs/encode-list.ts'
import { encodeContext, type ResourceExchange } from './verbs/resource-exchange.ts'
import { updateVerb } from './verbs/update.ts'
import { watchObjects } from './verbs/watch.ts'

/** @throws ApiError 404, 405 and whatever the verb throws */
export function serveResource(parts: Parts, exchange: RequestExchange): Promise<HttpResponse> {
  const { group, version, resource } = exchange.info
  const kind = parts.kinds.find(group, version, resource)
  return kind && parts.customResources.storedDefinitionOf(kind)
    ? withCurrentSchema(parts, exchange, (attempt) => serveKind(parts, attempt))
    : serveKind(parts, exchange)
}

async function serveKind(parts: Parts, exchange: RequestExchange): Promise<HttpResponse> {
  const { info, parents = parts.storage.parents() } = exchange
  const kind = parts.kinds.find(info.group, info.version, info.resource)
  if (!kind) throw pageNotFound()
  if (kind.namespaced && info.namespace === '' && !isCrossNamespace(info.verb))
    throw info.name === '' ? methodNotSupported(kind, info.verb) : pageNotFound()
  if (!kind.namespaced && info.namespace !== '' && !isNamespaceItself(info)) throw pageNotFound()
  const request = { ...exchange, kind, parents }
  if (kind.deprecation !== undefined && parts.features.minor >= (kind.deprecatedSince ?? 0)) {
    exchange.warnings.push(kind.deprecation)
    recordDeprecatedUse(parts.platform.metrics, kind)
  }
  if (info.subresource !== '') return await serveSubresource(parts, request)
  // A terminating CRD no longer lists the verb `create`. Let the request through, because the registry
  // refuses it with the same error as a server-side apply that creates.
  const isLateCreate = kind.isTerminating && info.verb === 'create'
  if (!(isLateCreate || kind.verbs.some((verb) => verb === info.verb)) || isMisplaced(info))
    throw methodNotSupported(kind, info.verb)
  if (kind.definition === componentStatuses.definition) return await serveComponentStatuses(parts, request)
  if (kind.group === metricsGroup) return await serveResourceMetrics(parts, request)
  return await serveVerb(parts, request, asVerb(info.verb))
}

/**
 * A create must target a collection, and an update a named object. Otherwise the request could be authorized
 * for a name that the handler ignores.
 */
function isMisplaced({ verb, name }: RequestInfo): boolean {
  return verb === 'create' ? name !== '' : name === '' && (verb === 'update' || verb === 'patch')
}

/**
 * `/api/v1/namespaces/a` is authorized as a request in namespace `a`. It is the only namespaced path that may
 * reach a cluster-scoped object.
 */
function isNamespaceItself({ group, resource, name, namespace }: RequestInfo): boolean {
  return group === '' && resource === 'namespaces' && name === namespace
}

/** Whether the request's resource and subresource are served. */
export function isInstalled(parts: Pick<Parts, 'kinds'>, info: RequestInfo): boolean {
  const { group, version, resource, subresource } = info
  const kind = parts.kinds.find(group, version, resource)
  if (!kind || subresource === '') return kind !== undefined
  return (
    subresourcesOf(kind).some(({ name }) => name === subresource) ||
    findSubresource(kind, subresource) !== undefined
  )
}

/** Whether the verb can span all namespaces. */
function isCrossNamespace(verb: string): boolean {
  return verb === 'list' || verb === 'watch'
}

function asVerb(verb: string): Verb {
  switch (verb) {
    case 'create':
    case 'get':
    case 'list':
    case 'watch':
    case 'update':
    case 'patch':
    case 'delete':
    case 'deletecollection':
      return verb
    default:
      throw pageNotFound()
  }
}

async function serveVerb(parts: Parts, request: ResourceExchange, verb: Verb): Promise<HttpResponse> {
  switch (verb) {
    case 'get':
      return await getVerb(parts, request)
    case 'list':
      return await listVerb(parts, request)
    case 'watch':
      return withPresence(parts, request, await watchVerb(parts, request))
    case 'create':
      return await (request.kind.isAction ? actionOf(request.kind) : createVerb)(parts, request)
    case 'update':
    case 'patch':
      return await updateVerb(parts, request)
    case 'delete':
      return await deleteVerb(parts, request)
    case 'deletecollection':
      return await deleteCollectionVerb(parts, request)
  }
}

/** `/status` uses the generic handlers. Other subresources have their own. */
async function serveSubresource(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info } = request
  const known = subresourcesOf(kind).find((candidate) => candidate.name === info.subresource)
  const own = findSubresource(kind, info.subresource)
  if (!known && !own) throw pageNotFound()
  if (own) return await own(parts, request)
  switch (info.verb) {
    case 'get':
      return await getVerb(parts, request)
    case 'update':
    case 'patch':
      return await updateVerb(parts, request)
    default:
      throw methodNotSupported(kind, info.verb)
  }
}

async function listVerb(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info, signal } = request
  const context = encodeContext(parts, request)
  const options = parseListOptions(info.query, false)
  const selection = parseSelection(kind, info.namespace, info.query)
  const list = await listObjects(parts, { kind, selection, options, signal })
  if (await request.isOutdated?.(list.objects)) throw new SchemaOutdated()
  const omitsItemTypes = !parts.features.isLenient && request.kind.schema === undefined
  return await listResponse(parts.platform.clock, { ...context, omitsItemTypes }, list, request.toYaml)
}

async function watchVerb(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info, signal, isOutdated } = request
  const context = encodeContext(parts, request)
  const options = parseListOptions(info.query, true)
  if (!parts.features.gates.WatchList) refuseInitialEvents(options)
  const selection = parseSelection(kind, info.namespace, info.query)
  return await watchObjects(parts.platform, parts, { kind, selection, options, context, signal, isOutdated })
}
