/**
 * The built-in load of `skedia profile`. It is safe on a cluster in use: it writes only under its own key
 * prefix or namespace, and its pods never start a container. The scheduler's load has its own Node objects.
 */
import type { Platform } from '../../../lib/platform/platform.ts'
import type { ProcessKind, ProcessSpec } from '../../definition/cluster-file.ts'
import type { FoundCluster } from '../../state/directory/location.ts'
import { openStoreOf } from '../../state/store/open-store.ts'
import { inertPodSpec } from '../../../lib/faults/progress/progress-probe.ts'
import { type LoadApi, newLoadName, openLoadApi } from './load-api.ts'
import type { ProfileWorkload } from './load.ts'
import { openStoreWorkload, type StoreLoadName } from './store-workloads.ts'

interface ApiScenario {
  readonly description: string
  prepare?(api: LoadApi): Promise<void>
  run(api: LoadApi, namespace: string, name: string): Promise<void>
}

const valueBytes = 256
const nodeCount = 10
const nodeLabel = 'skedia.dev/profile'

/** Returns undefined if there is no built-in load for this kind of process. */
export async function openWorkload(
  platform: Platform,
  found: FoundCluster,
  spec: ProcessSpec,
  storeScenario: StoreLoadName = 'put',
): Promise<ProfileWorkload | undefined> {
  if (spec.kind === 'store')
    return openStoreWorkload(openStoreOf(platform, found), newLoadName(platform), storeScenario)
  const scenario = apiScenarios[spec.kind]
  if (scenario === undefined) return undefined
  const api = await openLoadApi(platform, found, spec)
  const account = { metadata: { name: inertPodSpec.serviceAccountName } }
  await api.call('POST', `/api/v1/namespaces/${api.namespace}/serviceaccounts`, account)
  await scenario.prepare?.(api)
  return {
    description: scenario.description,
    run: (sequence) => scenario.run(api, api.namespace, `load-${sequence}`),
    close: () => api.close(),
  }
}

/**
 * Adds Nodes, because a scheduler scores only if it has a choice. They have no kubelet, and are deleted
 * with the load's namespace.
 */
async function addNodes({ call, namespace }: LoadApi): Promise<void> {
  const { uid } = JSON.parse(await call('GET', `/api/v1/namespaces/${namespace}`)).metadata
  const capacity = { cpu: '4', memory: '8Gi', pods: '110' }
  for (let number = 1; number <= nodeCount; number += 1)
    await call('POST', '/api/v1/nodes', {
      metadata: {
        name: `${namespace}-${number}`,
        labels: { [nodeLabel]: namespace, 'node.kubernetes.io/exclude-from-external-load-balancers': '' },
        ownerReferences: [{ apiVersion: 'v1', kind: 'Namespace', name: namespace, uid }],
      },
      spec: { taints: [{ key: nodeLabel, effect: 'NoExecute' }] },
      status: { capacity, allocatable: capacity, conditions: [{ type: 'Ready', status: 'True' }] },
    })
}

const apiScenarios: Partial<Record<ProcessKind, ApiScenario>> = {
  apiserver: {
    description: 'creating, reading, patching and deleting ConfigMaps',
    run: async (api, namespace, name) => {
      const path = `/api/v1/namespaces/${namespace}/configmaps`
      await api.call('POST', path, { metadata: { name }, data: { value: 'x'.repeat(valueBytes) } })
      await api.call('GET', `${path}/${name}`)
      await api.call('PATCH', `${path}/${name}`, { data: { patched: 'true' } })
      await api.call('DELETE', `${path}/${name}`)
    },
  },
  'controller-manager': {
    description: 'creating and deleting Deployments',
    run: async (api, namespace, name) => {
      const path = `/apis/apps/v1/namespaces/${namespace}/deployments`
      const labels = { app: name }
      const template = { metadata: { labels }, spec: { ...inertPodSpec, schedulerName: namespace } }
      await api.call('POST', path, {
        metadata: { name },
        spec: { selector: { matchLabels: labels }, template },
      })
      await api.waitFor(`${path}/${name}`, '"updatedReplicas":1')
      await api.call('DELETE', `${path}/${name}`)
    },
  },
  scheduler: {
    description: 'creating pods, and deleting each once it is bound',
    prepare: addNodes,
    run: async (api, namespace, name) => {
      const path = `/api/v1/namespaces/${namespace}/pods`
      await api.call('POST', path, {
        metadata: { name },
        spec: { ...inertPodSpec, nodeSelector: { [nodeLabel]: namespace } },
      })
      await api.waitFor(`${path}/${name}`, '"PodScheduled"')
      await api.call('DELETE', `${path}/${name}`)
    },
  },
}
