/**
 * Allocates pod CIDRs to nodes that register without one, such as upstream kubelets. The nodes of
 * `skedia up` set their own.
 * Source: Kubernetes pkg/controller/nodeipam (RangeAllocator).
 */
import { nodes } from '../lib/api/core/node.ts'
import { formatIpAddress, type IpBlock, parseIpBlock, sizeOfBlock } from '../lib/api/meta/ip-address.ts'
import type { Node } from '../lib/api/persisted.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import { isConflict } from '../lib/api/meta/status.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import type {
  ControllerDefinition,
  ReconcileContext,
  ControllerManagerConfig,
} from './framework/controller.ts'

const maskSizes = { IPv4: { usual: 24, max: 32 }, IPv6: { usual: 64, max: 128 } } as const

/** A cluster CIDR and its node mask size. */
interface Pool {
  readonly block: IpBlock
  readonly maskSize: number
}

/** Empty without a cluster CIDR. @throws Error if the CIDR or mask size is invalid */
export function poolsOf({
  clusterCidr,
  nodeCidrMaskSizes,
}: Pick<ControllerManagerConfig, 'clusterCidr' | 'nodeCidrMaskSizes'>): readonly Pool[] {
  const cidrs = clusterCidr ? clusterCidr.split(',') : []
  const blocks = cidrs.map((cidr) => parseIpBlock(cidr)).filter(isDefined)
  if (new Set(blocks.map(({ family }) => family)).size < cidrs.length)
    throw new Error(
      `cluster CIDR "${clusterCidr}" must be one range per IP family, such as 10.244.0.0/16,fd00::/48`,
    )
  return blocks.map((block) => {
    const { usual, max } = maskSizes[block.family]
    const maskSize = nodeCidrMaskSizes?.[block.family] ?? usual
    if (Number.isInteger(maskSize) && maskSize >= block.prefixLength && maskSize <= max)
      return { block, maskSize }
    throw new Error(
      `cluster CIDR "${clusterCidr}" cannot be divided into /${maskSize}; the nodes' ${block.family} mask size must be ${block.prefixLength} to ${max}`,
    )
  })
}

/** The first range of each pool that does not overlap `taken`; undefined if a pool is exhausted. Pure. */
export function freeRanges(pools: readonly Pool[], taken: readonly string[]): readonly string[] | undefined {
  const used = taken
    .map((cidr) => parseIpBlock(cidr))
    .filter(isDefined)
    .sort((a, b) => (a.first < b.first ? -1 : 1))
  const ranges = pools
    .map(({ block, maskSize }) => {
      const size = sizeOfBlock({ ...block, prefixLength: maskSize })
      let value = block.first
      for (const other of used.filter(({ family }) => family === block.family)) {
        const end = other.first + sizeOfBlock(other)
        if (other.first < value + size && end > value) value = ((end + size - 1n) / size) * size
      }
      const isInside = value < block.first + sizeOfBlock(block)
      return isInside ? `${formatIpAddress({ family: block.family, value })}/${maskSize}` : undefined
    })
    .filter(isDefined)
  return ranges.length === pools.length ? ranges : undefined
}

/** Does nothing without a cluster CIDR. */
export const nodeIpamController: ControllerDefinition = {
  name: 'node-ipam-controller',
  start: (setup) => {
    const pools = poolsOf(setup.config)
    if (pools.length === 0) return
    const offered: Offers = new Map()
    setup.reconcileEach(nodes, {
      name: 'node-ipam',
      when: ({ spec }) => !spec.podCIDR,
      workers: 1,
      reconcile: (context, node) => assign(context, { pools, offered }, node),
    })
  },
}

/** The ranges of each failed write that may still take effect, by the node's uid. */
type Offers = Map<string, readonly string[]>

async function assign(
  context: ReconcileContext,
  { pools, offered }: { readonly pools: readonly Pool[]; readonly offered: Offers },
  node: Node,
): Promise<void> {
  const rangesOf = ({ spec }: Node) => spec.podCIDRs ?? spec.podCIDR ?? []
  const all = context.read(nodes).only(rangesOf).list()
  const { name, uid } = node.metadata
  for (const known of offered.keys())
    if (!all.some(({ metadata }) => metadata.uid === known)) offered.delete(known)
  sometimes('node ipam: a range is offered again after a failed write', offered.has(uid))
  const ranges = offered.get(uid) ?? freeRanges(pools, [...offered.values(), ...all.map(rangesOf)].flat())
  if (ranges === undefined) {
    const message = `Node ${name} status is now: CIDRNotAvailable`
    context.recorder('cidrAllocator').event(node, 'Normal', 'CIDRNotAvailable', message)
    throw new Error(`no free range is left in ${context.config.clusterCidr} for node ${name}`)
  }
  try {
    await context.setFields(nodes, node, { spec: { podCIDR: ranges[0], podCIDRs: ranges } })
    offered.delete(uid)
  } catch (error) {
    if (!isConflict(error)) offered.set(uid, ranges)
    throw error
  }
}
