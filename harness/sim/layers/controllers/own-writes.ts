/**
 * Checks that a kubelet never updates a pod from an older version than it has itself written. Such an update
 * is certain to conflict.
 */
import { valueAt } from '../../../../lib/api/meta/json.ts'
import type { ApiBackend } from '../../../../lib/client/model/api-backend.ts'
import type { Simulation } from '../../run/simulation.ts'

const versionOf = (object: unknown): number => Number(valueAt(object, ['metadata', 'resourceVersion']))

/** Wraps the backend of one process. */
export function checkingOwnWrites(simulation: Simulation, backend: ApiBackend): ApiBackend {
  const versionsByUid = new Map<unknown, number>()
  const write: ApiBackend['write'] = async (request) => {
    const { origin, kind, verb, name, body } = request
    if (origin.author !== 'kubelet' || kind.kind !== 'Pod' || verb !== 'update') return backend.write(request)
    const uid = valueAt(body, ['metadata', 'uid'])
    const known = versionsByUid.get(uid) ?? 0
    if (versionOf(body) < known)
      simulation.violate(
        'own writes',
        `${origin.process} updated version ${versionOf(body)} of pod ${name}, after it had written ${known}`,
      )
    const stored = await backend.write(request)
    versionsByUid.set(uid, versionOf(stored))
    return stored
  }
  return { ...backend, write }
}
