/** Generates pods whose containers vary in their user, groups, capabilities, privileges and mounts. */
import * as fc from 'fast-check'
import type { Container, PodSpec, SecurityContext } from '../../lib/api/types.ts'

/** The `USER` of each image. Its /etc/passwd has only root and app (1000). */
export const imageUsers = ['', 'app', '1000', 'app:staff', '1000:2000', '4242'] as const
export const containersPerPod = 10

const id = fc.constantFrom(0, 1000, 1000, 2000, 4242, 1_000_660_000)
const capabilities = fc.subarray(
  ['ALL', 'NET_BIND_SERVICE', 'NET_ADMIN', 'NET_RAW', 'CHOWN', 'SETUID', 'sys_ptrace', 'CAP_KILL'],
  { maxLength: 3 },
)
const optional = <T>(model: { [Key in keyof T]: fc.Arbitrary<T[Key]> }) =>
  fc.record(model, { requiredKeys: [] })
const seccompProfile = fc.constantFrom({ type: 'RuntimeDefault' as const }, { type: 'Unconfined' as const })

const securityContext = optional({
  runAsUser: id,
  runAsGroup: id,
  capabilities: optional({ add: capabilities, drop: capabilities }),
  privileged: fc.constantFrom(false, false, false, true),
  allowPrivilegeEscalation: fc.boolean(),
  readOnlyRootFilesystem: fc.boolean(),
  seccompProfile,
}).map(
  // The API refuses this combination.
  (one): SecurityContext => (one.privileged ? { ...one, allowPrivilegeEscalation: undefined } : one),
)

const volumeMount = fc.record(
  {
    name: fc.constantFrom('disk', 'memory', 'info'),
    mountPath: fc.constantFrom(
      '/data',
      '/data/inner',
      '/home/app',
      '/link',
      '/new/deep/',
      '/dev/shm',
      '/run',
    ),
    readOnly: fc.boolean(),
  },
  { requiredKeys: ['name', 'mountPath'] },
)

const container = fc.record(
  {
    image: fc.nat(imageUsers.length - 1).map(imageName),
    securityContext,
    workingDir: fc.constantFrom('/home/app', '/made/here'),
    volumeMounts: fc.uniqueArray(volumeMount, { maxLength: 3, selector: ({ mountPath }) => mountPath }),
  },
  { requiredKeys: ['image', 'securityContext', 'volumeMounts'] },
)

export const podSpecs: fc.Arbitrary<PodSpec> = fc.record({
  securityContext: optional({
    runAsUser: id,
    fsGroup: id,
    supplementalGroups: fc.uniqueArray(id, { maxLength: 2 }),
    seccompProfile,
  }),
  containers: fc
    .array(container, { minLength: containersPerPod, maxLength: containersPerPod })
    .map((all) => all.map((one, index): Container => ({ name: `c${index}`, ...one }))),
})

export function imageName(index: number): string {
  return `skedia.local/user:${index}`
}
