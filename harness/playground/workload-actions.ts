/** Applies, scales and deletes objects through the API. Errors are the apiserver's own. */
import { publicClient } from '../../cluster/library/clients/object-client.ts'
import { applyObjects, deleteObjects, parseManifests } from '../../cluster/library/manifests.ts'
import type { Cluster } from '../../cluster/library/types.ts'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../lib/api/apps/stateful-set.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { counted, listed } from '../../lib/trace/wording.ts'
import type { ObjectName, VisitorAction } from './script.ts'

type WorkloadAction = Extract<VisitorAction, { readonly type: 'apply' | 'scale' | 'delete' }>

const scalable = [deployments, replicaSets, statefulSets]
const pollMs = 25
const waitMsMax = 10_000
const namedObjectsMax = 4

export function isScalable({ apiVersion, kind }: ObjectName): boolean {
  return apiVersion === 'apps/v1' && scalable.some((resource) => resource.kind === kind)
}

/** @returns a sentence on what was done @throws Error */
export async function changeWorkload(
  api: ComponentClient,
  clock: Clock,
  action: WorkloadAction,
): Promise<string> {
  const client = publicClient(api)
  if (action.type === 'apply') {
    const objects = parseManifests(action.yaml, 'the manifest')
    if (objects.length === 0) throw new Error('the manifest has no object')
    await applyObjects({ client, waitFor: waiterOn(clock) }, objects)
    const names = objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`)
    return `Applied ${names.length > namedObjectsMax ? counted(names.length, 'object') : listed(names)}.`
  }
  const { apiVersion, kind, namespace, name } = action.object
  try {
    if (action.type === 'delete') {
      await deleteObjects(client, [
        { apiVersion, kind, metadata: { name, namespace: namespace || undefined } },
      ])
      return `Deleted ${kind} ${name}.`
    }
    const resource = scalable.find((one) => one.kind === kind)
    if (resource === undefined) throw new Error('this kind has no replicas')
    await client
      .resource(trusted<typeof deployments>(resource), namespace)
      .patch(name, { spec: { replicas: action.replicas } }, { type: 'merge', subresource: 'scale' })
    return `Scaled ${kind} ${name} to ${action.replicas}.`
  } catch (cause) {
    throw new Error(`cannot ${action.type} ${kind} ${name}: ${messageOf(cause)}`, { cause })
  }
}

function waiterOn(clock: Clock): Cluster['waitFor'] {
  return async (what, probe) => {
    const deadlineMs = clock.monotonicMs() + waitMsMax
    for (;;) {
      try {
        return trusted(await probe())
      } catch (cause) {
        if (clock.monotonicMs() >= deadlineMs)
          throw new Error(`timed out waiting for ${what}: ${messageOf(cause)}`, { cause })
      }
      await sleep(clock, pollMs)
    }
  }
}
