/**
 * Recognizes the addresses of simulated pods. The apiserver must not dial them: no process listens there, and
 * on the user's network the address may belong to an unrelated machine.
 */
import { nodes } from '../lib/api/core/node.ts'
import { asKind } from '../lib/api/meta/as-kind.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../lib/api/meta/ip-address.ts'
import type { Node } from '../lib/api/persisted.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import { lookUpObject, type Lookup, listObjectsOf } from './admission/lookup.ts'

/** If the endpoint has no node name, its address is matched against the nodes' pod CIDRs. */
export async function isSimulatedAddress(
  lookup: Lookup,
  { host, nodeName }: { readonly host: string; readonly nodeName?: string | undefined },
): Promise<boolean> {
  const node = nodeName ? await lookUpObject(lookup, nodes, '', nodeName) : undefined
  if (node !== undefined) return isSimulated(asKind('Node', node))
  const address = parseIpAddress(host)
  return (await simulatedNodes(lookup))
    .map(({ spec }) => parseIpBlock(spec.podCIDR ?? ''))
    .filter(isDefined)
    .some((block) => address !== undefined && isInBlock(block, address))
}

export async function simulatedNodes(lookup: Lookup): Promise<readonly Node[]> {
  return (await listObjectsOf(lookup, nodes, undefined)).filter(isSimulated)
}

function isSimulated({ status }: Node): boolean {
  return status.nodeInfo?.containerRuntimeVersion?.startsWith('simulated://') ?? false
}
