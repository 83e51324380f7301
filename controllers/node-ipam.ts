/**
 * Allocates pod CIDRs to nodes that register without one, such as upstream kubelets. The nodes of a managed
 * cluster set their own.
 * Source: Kubernetes pkg/controller/nodeipam (RangeAllocator).
 */
import { nodes } from '../lib/api/core/node.ts'
import { formatIpAddress, type IpBlock, parseIpBlock, sizeOfBlock } from '../lib/api/meta/ip-address.ts'
import { keyOf } from '../lib/client/index.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { Controller, ControllerContext, ControllerManagerConfig } from './framework/controller.ts'
import { ignoreNotFound } from './framework/errors.ts'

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
  const blocks = cidrs.flatMap((cidr) => parseIpBlock(cidr) ?? [])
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
  const used = taken.flatMap((cidr) => parseIpBlock(cidr) ?? []).sort((a, b) => (a.first < b.first ? -1 : 1))
  const ranges = pools.flatMap(({ block, maskSize }) => {
    const size = sizeOfBlock({ ...block, prefixLength: maskSize })
    let value = block.first
    for (const other of used.filter(({ family }) => family === block.family)) {
      const end = other.first + sizeOfBlock(other)
      if (other.first < value + size && end > value) value = ((end + size - 1n) / size) * size
    }
    const isInside = value < block.first + sizeOfBlock(block)
    return isInside ? [`${formatIpAddress({ family: block.family, value })}/${maskSize}`] : []
  })
  return ranges.length === pools.length ? ranges : undefined
}

/** Does nothing without a cluster CIDR. */
export const nodeIpamController: Controller = {
  name: 'node-ipam-controller',
  start: (context) => {
    const pools = poolsOf(context.config)
    if (pools.length === 0) return
    /** This term's allocations by node, which the cache may not show yet. */
    const given = new Map<string, readonly string[]>()
    const queue = context.reconciler('node-ipam', {
      reconcile: (name, signal) => assign(context, { pools, given, name, signal }),
      workers: 1,
    })
    context.informer(nodes).onChange({
      add: (node) => {
        if (!node.spec?.podCIDR) queue.add(keyOf(node))
      },
      delete: (node) => given.delete(node.metadata.name),
    })
  },
}

async function assign(
  context: ControllerContext,
  options: {
    pools: readonly Pool[]
    given: Map<string, readonly string[]>
    name: string
    signal: AbortSignal
  },
): Promise<void> {
  const { pools, given, name, signal } = options
  const all = context.informer(nodes)
  const node = all.get(undefined, name)
  if (!node || node.spec?.podCIDR) return
  const taken = [
    ...given.values(),
    ...all.list().map(({ spec }) => spec?.podCIDRs ?? spec?.podCIDR ?? []),
  ].flat()
  sometimes('node ipam: a node has a range that the cache does not show', given.has(name))
  const ranges = given.get(name) ?? freeRanges(pools, taken)
  if (ranges === undefined) {
    const message = `Node ${name} status is now: CIDRNotAvailable`
    context.recorder('cidrAllocator').event(node, 'Normal', 'CIDRNotAvailable', message)
    throw new Error(`no free range is left in ${context.config.clusterCidr} for node ${name}`)
  }
  given.set(name, ranges)
  const { uid, resourceVersion } = node.metadata
  const patch = { metadata: { uid, resourceVersion }, spec: { podCIDR: ranges[0], podCIDRs: ranges } }
  await ignoreNotFound(context.client.resource(nodes).patch(name, patch, { type: 'merge', signal }))
}
