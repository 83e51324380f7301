/** The signature of a subresource handler. */
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'

export type SubresourceVerb = (parts: Parts, request: ResourceExchange) => Promise<HttpResponse>
