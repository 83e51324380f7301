/** Adjusts a container to what the kernel allows in a user namespace: the kubelet's, or the pod's. */
import type { Files } from '../../../lib/platform/files.ts'
import { mountOptionsOf } from '../../../lib/platform/host/mounts.ts'
import { isInUserNamespace } from '../../../lib/platform/host/user-namespace.ts'
import type { ContainerMount, ContainerSpec } from '../oci-runtime.ts'

const pingRange = 'net.ipv4.ping_group_range'
const lockedFlags = ['nosuid', 'nodev', 'noexec']

/** Returns `spec` itself outside a user namespace. */
export function adaptForRootless(files: Files, spec: ContainerSpec): ContainerSpec {
  return isInUserNamespace(files) ? withLimitsOfUserNamespace(files, spec) : spec
}

export function withLimitsOfUserNamespace(files: Files, spec: ContainerSpec): ContainerSpec {
  const sysctls = { ...spec.security.sysctls }
  // The range must not extend beyond the ids of the namespace.
  if (sysctls[pingRange] === '0 2147483647') sysctls[pingRange] = '0 65535'
  const mounts = spec.mounts.map((mount) => withLockedFlags(files, mount))
  return { ...spec, mounts, security: { ...spec.security, sysctls } }
}

/** Remounting read-only fails if it would clear a flag that the host set (mount_namespaces(7)). */
function withLockedFlags(files: Files, mount: ContainerMount): ContainerMount {
  if (mount.type !== 'bind' || !mount.isReadOnly) return mount
  return { ...mount, flags: mountOptionsOf(files, mount.source).filter((flag) => lockedFlags.includes(flag)) }
}
