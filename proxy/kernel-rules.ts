/**
 * The commands with which the proxy programs the kernel. `node-kernel-rules.ts` runs them; the fake records
 * them.
 */
import type { IpFamily } from '../api/meta/ip-address.ts'
import type { StaleFlow } from './stale-flows.ts'

export interface KernelRules {
  /** Runs one-line nft commands in one transaction, split only if it is too large. @throws ProcessError */
  nft(script: string): Promise<void>
  /** `iptables-restore --noflush`. @throws ProcessError; a table that failed was not changed */
  iptablesRestore(input: string): Promise<void>
  /** The nat and filter tables as `iptables-save` shows them. @throws ProcessError */
  iptablesSave(): Promise<string>
  /**
   * Runs `ip -batch`, ignoring its errors, and then `ipvsadm --restore`.
   * @throws ProcessError
   */
  ipvs(scripts: { readonly ip: readonly string[]; readonly ipvsadm: readonly string[] }): Promise<void>
  /** Deletes matching conntrack entries, if any. @throws ProcessError */
  deleteFlow(flow: StaleFlow, family?: IpFamily): Promise<void>
  /** Sends bridged traffic through netfilter. False if the kernel cannot. */
  filterBridges(family?: IpFamily): Promise<boolean>
  /** Raises the conntrack timeouts of TCP to kube-proxy's defaults, where the kernel allows it. */
  extendTimeouts?(): Promise<void>
  /** Enables IP forwarding. False if it cannot be enabled. */
  forwardPackets(family?: IpFamily): Promise<boolean>
}

/** Records the calls in order. */
export interface FakeKernelRules extends KernelRules {
  readonly nftScripts: readonly string[]
  readonly iptablesInputs: readonly string[]
  readonly ipvsLines: readonly string[]
  readonly deletedFlows: readonly StaleFlow[]
  /** When set, `nft` (and then `iptablesRestore`) fail with it. */
  failure: Error | undefined
  /** If false, every `nft` call fails. */
  hasNft: boolean
}

/** Accepts everything. For simulated nodes and tests. */
export function createFakeKernelRules(): FakeKernelRules {
  const nftScripts: string[] = []
  const iptablesInputs: string[] = []
  const ipvsLines: string[] = []
  const deletedFlows: StaleFlow[] = []
  const fake: FakeKernelRules = {
    nftScripts,
    iptablesInputs,
    ipvsLines,
    deletedFlows,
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
    iptablesSave: async () => '',
    async ipvs({ ip, ipvsadm }) {
      if (fake.failure) throw fake.failure
      ipvsLines.push(...ip, ...ipvsadm)
    },
    deleteFlow: async (flow) => {
      deletedFlows.push(flow)
    },
    filterBridges: async () => true,
    forwardPackets: async () => true,
  }
  return fake
}
