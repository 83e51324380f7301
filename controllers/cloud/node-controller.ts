/**
 * Initializes Nodes with the provider's metadata, and deletes Nodes whose instance no longer exists.
 *
 * A Node with the taint `node.cloudprovider.kubernetes.io/uninitialized` gets no pods until it is
 * initialized. Source: k8s.io/cloud-provider controllers/node and controllers/nodelifecycle.
 */
import { nodes } from '../../lib/api/core/node.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { NodeAddress } from '../../lib/api/types.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { isNodeReady } from '../framework/node-state.ts'
import type { InstanceMetadata, Instances } from './provider.ts'

const uninitializedTaint = 'node.cloudprovider.kubernetes.io/uninitialized'
const checkMs = 5_000

export function cloudNodeController(instances: Instances): ControllerDefinition {
  return {
    name: 'cloud-node-controller',
    start: (setup) => {
      setup.reconcileEach(nodes, {
        name: 'cloud-node',
        when: isNew,
        reconcile: (context, node) => initialize(context, instances, node),
      })
    },
  }
}

export function cloudNodeLifecycleController(instances: Instances): ControllerDefinition {
  const name = 'cloud-node-lifecycle-controller'
  const deleteMissing = async (context: ReconcileContext): Promise<void> => {
    for (const node of context.read(nodes).list()) {
      if (isNodeReady(node) || (await instances.exists(node))) continue
      const message = `Deleting node ${node.metadata.name} because it does not exist in the cloud provider`
      context.recorder(name).event(node, 'Normal', 'DeletingNode', message)
      await context.delete(nodes, node)
    }
  }
  return {
    name,
    start: (setup) => {
      setup.watch(nodes)
      setup.every('cloud-node-lifecycle', checkMs, deleteMissing)
    },
  }
}

/** The instance's metadata as a merge patch for the Node. Pure. */
export function initializationPatch(
  node: Node,
  metadata: InstanceMetadata,
): { metadata: object; spec: object } {
  const { providerId, instanceType, zone, region } = metadata
  const labels = {
    ...(instanceType === undefined ? {} : { 'node.kubernetes.io/instance-type': instanceType }),
    ...(zone === undefined ? {} : { 'topology.kubernetes.io/zone': zone }),
    ...(region === undefined ? {} : { 'topology.kubernetes.io/region': region }),
  }
  const taints = (node.spec.taints ?? []).filter(({ key }) => key !== uninitializedTaint)
  return { metadata: { labels }, spec: { providerID: providerId, taints } }
}

function isNew({ spec }: Node): boolean {
  return (spec.providerID ?? '') === '' || (spec.taints ?? []).some(({ key }) => key === uninitializedTaint)
}

async function initialize(context: ReconcileContext, instances: Instances, node: Node): Promise<void> {
  const metadata = await instances.metadata(node)
  if (!metadata) return
  const patch = initializationPatch(node, metadata)
  // The patch replaces all taints, so make it fail with a conflict if the Node has changed.
  const { resourceVersion } = node.metadata
  await context.patch(
    nodes,
    node,
    { ...patch, metadata: { ...patch.metadata, resourceVersion } },
    { type: 'merge' },
  )
  if (hasAddresses(node, metadata.addresses)) return
  const status = { addresses: metadata.addresses }
  await context.patch(nodes, node, { status }, { type: 'merge', subresource: 'status' })
}

function hasAddresses({ status }: Node, wanted: readonly NodeAddress[]): boolean {
  const known = new Set((status.addresses ?? []).map(({ type, address }) => `${type} ${address}`))
  return wanted.every(({ type, address }) => known.has(`${type} ${address}`))
}
