/**
 * Finds the desired replicas of a pod's workload: from informers for built-in kinds, otherwise from `/scale`.
 */
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { replicationControllers } from '../../lib/api/core/replication-controller.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { controllerOf, parseApiVersion } from '../../lib/api/meta/owner.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ReconcileContext, ControllerSetup } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { findResource } from '../framework/resource-lookup.ts'
import type { OwnerScale } from './plan.ts'

type Workload = ApiObject & { readonly spec?: { readonly replicas?: number | undefined } | undefined }

const workloads: readonly Resource<Workload>[] = [
  deployments,
  replicaSets,
  statefulSets,
  replicationControllers,
]

export function watchWorkloads(setup: ControllerSetup): void {
  for (const resource of workloads) setup.watch(resource)
}

/** A ReplicaSet of a Deployment counts as the Deployment. Undefined: the owner is gone or has no scale. */
export async function ownerScale(
  context: ReconcileContext,
  owner: OwnerReference,
  namespace: string | undefined,
): Promise<OwnerScale | undefined> {
  const { apiVersion, kind, name, uid } = owner
  const { group } = parseApiVersion(apiVersion)
  const resource = workloads.find((each) => each.group === group && each.kind === kind)
  if (resource === undefined) return servedScale(context, owner, namespace)
  const workload = context.read(resource).get(namespace, name)
  if (workload?.metadata.uid !== uid) return undefined
  const above = kind === 'ReplicaSet' ? controllerOf(workload) : undefined
  return above?.kind === 'Deployment'
    ? ownerScale(context, above, namespace)
    : { uid, replicas: workload.spec?.replicas ?? 1 }
}

/** An unreadable scale is treated as missing, so that the PDB allows no disruptions. */
async function servedScale(
  { client, signal, platform }: ReconcileContext,
  owner: OwnerReference,
  namespace: string | undefined,
): Promise<OwnerScale | undefined> {
  try {
    const resource = await findResource(client, owner)
    if (resource === undefined) return undefined
    const scale = await ignoreNotFound(
      client
        .resource(resource, resource.namespaced ? namespace : undefined)
        .getSubresource(owner.name, 'scale'),
    )
    if (valueAt(scale, ['metadata', 'uid']) !== owner.uid) return undefined
    return { uid: owner.uid, replicas: Number(valueAt(scale, ['spec', 'replicas']) ?? 0) }
  } catch (error) {
    signal.throwIfAborted()
    platform.log.warn(`could not read the scale of ${owner.kind} ${owner.name}`, { error: messageOf(error) })
    return undefined
  }
}
