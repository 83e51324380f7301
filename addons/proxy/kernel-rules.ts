/** The commands with which the proxy programs the kernel. `node-kernel-rules.ts` runs them. */
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import type { ServiceTarget } from './rules.ts'

/** The conntrack entries that share an original destination and a translated destination. */
export interface UdpFlow {
  readonly original: ServiceTarget
  readonly actual: ServiceTarget
}

/** Without `original`, it matches every flow that was translated to `actual`. */
export type FlowFilter = Pick<UdpFlow, 'actual'> & Partial<UdpFlow>

export interface KernelRules {
  /** Runs one-line nft commands in one transaction, split only if it is too large. @throws ProcessError */
  nft(script: string): Promise<void>
  /** `nft list table`. @throws ProcessError, also if the table is missing */
  listTable(table: string): Promise<string>
  /** `iptables-restore --noflush`. @throws ProcessError; a table that failed was not changed */
  iptablesRestore(input: string): Promise<void>
  /** The nat and filter tables as `iptables-save` shows them. @throws ProcessError */
  iptablesSave(): Promise<string>
  /**
   * Runs `ip -batch`, ignoring its errors, and then `ipvsadm --restore`.
   * @throws ProcessError
   */
  ipvs(scripts: { readonly ip: readonly string[]; readonly ipvsadm: readonly string[] }): Promise<void>
  /** `ip address show` for the IPVS device, followed by `ipvsadm --save`. @throws ProcessError */
  listIpvs(): Promise<string>
  /** @throws ProcessError */
  listFlows(family: IpFamily): Promise<readonly UdpFlow[]>
  /** Deletes matching conntrack entries, if any. @throws ProcessError */
  deleteFlow(filter: FlowFilter, family?: IpFamily): Promise<void>
  /** Sends bridged traffic through netfilter. False if the kernel cannot. */
  filterBridges(family?: IpFamily): Promise<boolean>
  /** Raises the conntrack timeouts of TCP to kube-proxy's defaults, where the kernel allows it. */
  extendTimeouts?(): Promise<void>
  /** Enables IP forwarding. False if it cannot be enabled. */
  forwardPackets(family?: IpFamily): Promise<boolean>
}
