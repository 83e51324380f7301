/**
 * Initializes Nodes with the provider's metadata, and deletes Nodes whose instance no longer exists.
 *
 * A Node with the taint `node.cloudprovider.kubernetes.io/uninitialized` gets no pods until it is
 * initialized. Source: k8s.io/cloud-provider controllers/node and controllers/nodelifecycle.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { NodeAddress } from '../../lib/api/types.ts'
import { keyOf } from '../../lib/client/index.ts'
import type { CloudContext, CloudController } from './context.ts'
import type { InstanceMetadata, Instances } from './provider.ts'

const uninitializedTaint = 'node.cloudprovider.kubernetes.io/uninitialized'
const checkMs = 5_000

export function cloudNodeController(instances: Instances): CloudController {
  return {
    name: 'cloud-node-controller',
    start: (context) => {
      const queue = context.reconciler('cloud-node', {
        reconcile: (key, signal) => initialise(context, instances, key, signal),
      })
      const enqueue = (node: Node) => {
        if (isNew(node)) queue.add(keyOf(node))
      }
      context.informer(nodes).onChange({ add: enqueue, update: (_previous, next) => enqueue(next) })
    },
  }
}

export function cloudNodeLifecycleController(instances: Instances): CloudController {
  return {
    name: 'cloud-node-lifecycle-controller',
    start: (context) => {
      const events = context.recorder('cloud-node-lifecycle-controller')
      const known = context.informer(nodes)
      context.every('cloud-node-lifecycle', checkMs, async (signal) => {
        for (const node of known.list()) {
          if (isReady(node) || (await instances.exists(node))) continue
          const { name, uid } = node.metadata
          events.event(
            node,
            'Normal',
            'DeletingNode',
            `Deleting node ${name} because it does not exist in the cloud provider`,
          )
          await context.client
            .resource(nodes)
            .delete(name, { preconditions: { uid }, signal })
            .catch((error: unknown) => {
              if (!isNotFound(error)) throw error
            })
        }
      })
    },
  }
}

/** The instance's metadata as a merge patch for the Node. Pure. */
export function initializationPatch(node: Node, metadata: InstanceMetadata): object {
  const { providerId, instanceType, zone, region } = metadata
  const labels = {
    ...(instanceType === undefined ? {} : { 'node.kubernetes.io/instance-type': instanceType }),
    ...(zone === undefined ? {} : { 'topology.kubernetes.io/zone': zone }),
    ...(region === undefined ? {} : { 'topology.kubernetes.io/region': region }),
  }
  const taints = (node.spec?.taints ?? []).filter(({ key }) => key !== uninitializedTaint)
  return { metadata: { labels }, spec: { providerID: providerId, taints } }
}

function isNew({ spec }: Node): boolean {
  return (spec?.providerID ?? '') === '' || (spec?.taints ?? []).some(({ key }) => key === uninitializedTaint)
}

function isReady({ status }: Node): boolean {
  return status?.conditions?.some(({ type, status: value }) => type === 'Ready' && value === 'True') ?? false
}

async function initialise(
  context: CloudContext,
  instances: Instances,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const node = context.informer(nodes).get(undefined, name)
  if (node === undefined || !isNew(node)) return
  const metadata = await instances.metadata(node)
  if (metadata === undefined) return
  const client = context.client.resource(nodes)
  const { resourceVersion } = node.metadata
  const patch = initializationPatch(node, metadata)
  await client.patch(
    name,
    { ...patch, ...withResourceVersion(patch, resourceVersion) },
    { type: 'merge', signal },
  )
  if (!hasAddresses(node, metadata.addresses))
    await client.patch(
      name,
      { status: { addresses: metadata.addresses } },
      { type: 'merge', subresource: 'status', signal },
    )
}

/** The patch replaces all taints, so it must conflict if the Node has changed. */
function withResourceVersion(patch: object, resourceVersion: string | undefined): object {
  const metadata = 'metadata' in patch && typeof patch.metadata === 'object' ? patch.metadata : {}
  return { metadata: { ...metadata, resourceVersion } }
}

function hasAddresses({ status }: Node, wanted: readonly NodeAddress[]): boolean {
  const known = new Set((status?.addresses ?? []).map(({ type, address }) => `${type} ${address}`))
  return wanted.every(({ type, address }) => known.has(`${type} ${address}`))
}
