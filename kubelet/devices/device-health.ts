/** Shows the health of a container's devices in its `allocatedResourcesStatus` (KEP-4680). */
import type { Container, PodStatus, ResourceStatus } from '../../lib/api/types.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

type Sources = Pick<WorkerContext, 'devices' | 'claims' | 'features'>

export function withDeviceHealth(sources: Sources, pod: KubeletPod, status: PodStatus): PodStatus {
  if (!sources.features.gates.ResourceHealthStatus) return status
  const byContainer = new Map(
    pod.spec.containers.map((container) => [container.name, resourcesOf(sources, pod, container)]),
  )
  if ([...byContainer.values()].every(({ length }) => length === 0)) return status
  const containerStatuses = status.containerStatuses?.map((one) => {
    const allocatedResourcesStatus = byContainer.get(one.name)
    return allocatedResourcesStatus?.length ? { ...one, allocatedResourcesStatus } : one
  })
  return { ...status, containerStatuses }
}

function resourcesOf(
  { devices, claims, features }: Sources,
  pod: KubeletPod,
  container: Container,
): readonly ResourceStatus[] {
  const ofPlugins = (devices?.devicesOf(pod.metadata.uid, container.name) ?? []).map(({ resource, ids }) => ({
    name: resource,
    resources: ids.map((id) => ({
      resourceID: id,
      health: devices?.isHealthy(resource, id) ? 'Healthy' : 'Unhealthy',
    })),
  }))
  const ofClaims = claims.claimsOf(pod, container).map(({ name, request, devices: claimed }) => {
    // A device that is allocated to the claim more than once is listed once.
    const byId = new Map(
      claimed.map((one) => [one.cdiDeviceIds?.[0] ?? `${one.driver}/${one.poolName}/${one.deviceName}`, one]),
    )
    const resources = [...byId].map(([resourceID, device]) => {
      const { health, message } = claims.healthOf(device)
      return {
        resourceID,
        health,
        ...(message && features.gates.ResourceHealthStatusMessage ? { message } : {}),
      }
    })
    return { name: request ? `claim:${name}/${request}` : `claim:${name}`, resources }
  })
  return [...ofPlugins, ...ofClaims]
}
