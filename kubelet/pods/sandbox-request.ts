/** Derives the sandbox configuration from a pod spec. Pure. */
import { podGroupPath } from './control-groups.ts'
import type { KubeletConfig } from '../kubelet-config.ts'
import type { SandboxRequest } from '../network/pod-network.ts'
import { allContainersOf } from './pod-model.ts'
import type { KubeletPod } from './pod.ts'
import { hostnameOf, utsHostnameOf } from '../volumes/pod-files.ts'

/** @throws Error if the pod's FQDN is too long for a hostname */
export function sandboxRequestOf(
  pod: KubeletPod,
  { nodeName, clusterDomain = 'cluster.local' }: KubeletConfig,
  chosen: Pick<SandboxRequest, 'id' | 'runtimeHandler'>,
): SandboxRequest {
  const { metadata, spec } = pod
  return {
    ...chosen,
    podUid: metadata.uid,
    podNamespace: metadata.namespace,
    podName: metadata.name,
    usesHostNetwork: spec.hostNetwork === true,
    usesHostIpc: spec.hostIPC === true,
    usesHostPid: spec.hostPID === true,
    hasUserNamespace: spec.hostUsers === false,
    hostPorts: hostPortsOf(pod),
    hostname: utsHostnameOf(pod, hostnameOf(pod, nodeName), clusterDomain),
    cgroupParent: podGroupPath(pod),
    sysctls: sysctlsOf(pod),
    sharesPids: spec.shareProcessNamespace === true,
    isPrivileged: allContainersOf(pod).some(({ securityContext }) => securityContext?.privileged === true),
  }
}

/** Lets non-root containers bind low ports and ping, which is safe in their own network namespace. */
const networkSysctls = {
  'net.ipv4.ip_unprivileged_port_start': '0',
  'net.ipv4.ping_group_range': '0 2147483647',
} as const

export function sysctlsOf({ spec }: KubeletPod): Readonly<Record<string, string>> {
  return {
    ...(spec.hostNetwork === true ? {} : networkSysctls),
    ...Object.fromEntries((spec.securityContext.sysctls ?? []).map(({ name, value }) => [name, value])),
  }
}

function hostPortsOf(pod: KubeletPod): SandboxRequest['hostPorts'] {
  if (pod.spec.hostNetwork === true) return []
  return pod.spec.containers.flatMap((container) =>
    (container.ports ?? [])
      .filter((port) => port.hostPort)
      .map((port) => ({
        hostPort: port.hostPort ?? 0,
        containerPort: port.containerPort,
        protocol: port.protocol.toLowerCase(),
        hostIP: port.hostIP ?? '',
      })),
  )
}
