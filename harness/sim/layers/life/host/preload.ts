/**
 * Loads the modules that the supervisor and the components import on demand. A first import takes real time,
 * which would make a run nondeterministic. A static import would not help, because in a bundle each on-demand
 * import has its own chunk.
 */
export async function preloadSupervisor(): Promise<void> {
  await import('../../../../../cluster/lifecycle/machine-api/machine-server.ts')
  await import('../../../../../kubelet/index.ts')
  await import('../../../../../kubelet/images/index.ts')
  await import('../../../../../cluster/machines/token-list.ts')
  await import('../../../../../cluster/operations/operations.ts')
  await import('../../../../../cluster/operations/rebuild/rebuild.ts')
  await import('../../../../../cluster/operations/rebuild/recovery.ts')
  await import('../../../../../cluster/operations/rebuild/restore.ts')
  await import('../../../../../cluster/supervisor/policy-defect.ts')
  await import('../../../../../lib/api/meta/yaml.ts')
  await import('../../../../../lib/client/index.ts')
  await import('../../../../../cluster/network/load-balancer/port-publisher.ts')
  await import('../../../../../lib/component/api-access.ts')
  await import('../../../../../addons/dns/index.ts')
  await import('../../../../../addons/dns/main.ts')
}
