/** Kernel rules that accept every command. */
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { KernelRules, UdpFlow } from './kernel-rules.ts'

/** Records the calls in order. */
export interface FakeKernelRules extends KernelRules {
  readonly nftScripts: readonly string[]
  readonly iptablesInputs: readonly string[]
  readonly ipvsLines: readonly string[]
  readonly flows: Set<UdpFlow>
  /** When set, `nft` (and then `iptablesRestore`) fail with it. */
  failure: Error | undefined
  /** If false, every `nft` call fails. */
  hasNft: boolean
}

export function createFakeKernelRules(): FakeKernelRules {
  const nftScripts: string[] = []
  const iptablesInputs: string[] = []
  const ipvsLines: string[] = []
  const fake: FakeKernelRules = {
    nftScripts,
    iptablesInputs,
    ipvsLines,
    flows: new Set(),
    failure: undefined,
    hasNft: true,
    async nft(script) {
      if (!fake.hasNft) throw new Error('Could not process rule: Operation not supported')
      if (fake.failure) throw fake.failure
      nftScripts.push(script)
    },
    async iptablesRestore(input) {
      if (fake.failure) throw fake.failure
      iptablesInputs.push(input)
    },
    listTable: async () => '',
    listIpvs: async () => '',
    listFlows: async () => [...fake.flows],
    iptablesSave: async () => '',
    async ipvs({ ip, ipvsadm }) {
      if (fake.failure) throw fake.failure
      ipvsLines.push(...ip, ...ipvsadm)
    },
    deleteFlow: async ({ original, actual }) => {
      for (const flow of fake.flows)
        if (deepEqual(flow, { original: original ?? flow.original, actual })) fake.flows.delete(flow)
    },
    filterBridges: async () => true,
    forwardPackets: async () => true,
  }
  return fake
}
