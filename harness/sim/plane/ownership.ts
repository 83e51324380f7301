/**
 * Repeatedly deletes and recreates an owner with the same name, each time with a dependent. The garbage
 * collector must delete the dependents of every former owner, and never that of the current one.
 */
import { configMaps } from '../../../api/core/config-map.ts'
import { isConflict, isNotFound } from '../../../api/meta/status.ts'
import type { ApiClient, ApiObject } from '../../../client/index.ts'
import type { Problem, Simulation } from '../simulation.ts'
import { retry } from './retry.ts'
import type { ObjectLog } from './object-log.ts'

const namespace = 'kube-public'
const dependents = `configmaps/${namespace}/dependent-`
const type = { apiVersion: 'v1', kind: 'ConfigMap' } as const
const everyMs = 2500

export async function replaceOwners(
  simulation: Simulation,
  {
    api,
    objects,
    untilMs,
  }: { readonly api: ApiClient; readonly objects: ObjectLog; readonly untilMs: number },
): Promise<void> {
  const { outside, world } = simulation
  const client = api.resource(configMaps, namespace)
  objects.onChange(dependents, ({ key, before, after }) => {
    if (before && !after && isOwned(before, objects))
      simulation.violate('garbage collection', `${key} was deleted while its owner exists`)
  })
  const createDependent = (name: string, uid: string): Promise<void> =>
    retry(outside, 'create a dependent', () =>
      client.create({ ...type, metadata: { name, ownerReferences: [{ ...type, name: 'owner', uid }] } }),
    )
  for (let number = 1; ; number += 1) {
    await retry(outside, 'create an owner', () => client.create({ ...type, metadata: { name: 'owner' } }))
    const uid = ownerUid(objects)
    await createDependent(`dependent-${number}`, uid)
    // An orphan as after a restore: there is no deletion event for its owner.
    if (number === 1) await createDependent('dependent-restored', 'an-earlier-uid')
    if (world.nowMs + everyMs > untilMs) return
    await simulation.sleep(everyMs)
    await retry(outside, 'delete an owner', () =>
      client.delete('owner', { preconditions: { uid } }).catch((error: unknown) => {
        if (!isNotFound(error) && !isConflict(error)) throw error
      }),
    )
  }
}

export function findGarbage(objects: ObjectLog): Problem {
  const left = objects.list(dependents).find((dependent) => !isOwned(dependent, objects))
  return left && `${left.metadata.name} has outlived its owner`
}

function ownerUid(objects: ObjectLog): string {
  return objects.list(`configmaps/${namespace}/owner`)[0]?.metadata.uid ?? ''
}

function isOwned({ metadata }: ApiObject, objects: ObjectLog): boolean {
  return metadata.ownerReferences?.[0]?.uid === ownerUid(objects)
}
