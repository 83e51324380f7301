/** The security settings of a container whose spec has none. */
import type { ContainerSecurity } from './oci-runtime.ts'

export const security: ContainerSecurity = {
  isPrivileged: false,
  addedCapabilities: [],
  droppedCapabilities: [],
  allowsPrivilegeEscalation: true,
  hasReadOnlyRoot: false,
  isProcUnmasked: false,
  seccomp: 'unconfined',
  appArmor: 'unconfined',
  sysctls: {},
}
