/** The proxy's entry point. */
export type { KernelRules } from './kernel-rules.ts'
export { createKernelRules } from './node-kernel-rules.ts'
export { type NetworkPoliciesConfig, startNetworkPolicies } from './network-policies.ts'
export {
  type Proxy,
  type ProxyConfig,
  type ProxyHealth,
  type ProxyMode,
  type ProxyPlatform,
  startProxy,
} from './proxy.ts'
export { type BalancedPort, type BalancerRules, createBalancerRules } from './balancer-rules.ts'
export { protocolOf, type ServiceTarget, type VirtualService, virtualServices } from './rules.ts'
export { SyncLoop } from './sync-loop.ts'
export { admitsHost, policyPodOf } from './policies.ts'
