/** Serves the deprecated ComponentStatuses. A component is healthy while a replica renews its Lease. */
import { leases } from '../lib/api/coordination/lease.ts'
import { notFound } from '../lib/api/meta/status.ts'
import { parseTime } from '../lib/platform/clock.ts'
import type { HttpResponse } from '../lib/platform/network.ts'
import type { Parts } from './parts.ts'
import { storageKeyOf } from './storage/keys.ts'
import { encodeForStore, StoredObject } from './storage/stored-object.ts'
import { listResponse } from './verbs/encode-list.ts'
import { objectResponse } from './verbs/encode.ts'
import { encodeContext, type ResourceExchange } from './verbs/resource-exchange.ts'

/** @throws ApiError 404; StoreError */
export async function serveComponentStatuses(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { kind, info } = request
  const problems = {
    'controller-manager': await leaseProblem(parts, 'kube-controller-manager'),
    // The store is healthy if the Leases of the other two components can be read from it.
    'etcd-0': undefined,
    scheduler: await leaseProblem(parts, 'kube-scheduler'),
  }
  const objects = Object.entries(problems)
    .filter(([name]) => info.name === '' || name === info.name)
    .map(([name, error]) => {
      const conditions = [
        { type: 'Healthy', ...(error ? { status: 'False', error } : { status: 'True', message: 'ok' }) },
      ]
      const object = { apiVersion: 'v1', kind: kind.kind, metadata: { name }, conditions }
      return new StoredObject(storageKeyOf(kind, '', name), 0, encodeForStore(object))
    })
  const context = encodeContext(parts, request)
  if (info.verb === 'list')
    return await listResponse(parts.platform.clock, context, {
      objects,
      resourceVersion: '',
      continueToken: '',
      remaining: undefined,
    })
  if (objects[0] === undefined) throw notFound(kind, info.name)
  return objectResponse(context, 200, objects[0])
}

async function leaseProblem({ storage, platform }: Parts, name: string): Promise<string | undefined> {
  const stored = await storage.get(storageKeyOf(leases, 'kube-system', name))
  const { holderIdentity, renewTime = '', leaseDurationSeconds = 0 } = stored?.objectOf(leases).spec ?? {}
  const isHeld =
    holderIdentity && platform.clock.wallMs() < (parseTime(renewTime) ?? 0) + leaseDurationSeconds * 1000
  return isHeld ? undefined : `no replica holds the Lease ${name}`
}
