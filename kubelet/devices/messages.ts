/** Protobuf tables for the device plugin API. Source: k8s.io/kubelet, deviceplugin/v1beta1/api.proto. */
import { enumField, flag, int, repeated, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { many, map, type MessageOf, one } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { method } from '../rpc/method.ts'

export const pluginVersion = 'v1beta1'
const plugin = `${pluginVersion}.DevicePlugin`

const ids = { ids: repeated(text(1)) }
const grant = {
  envs: map(1),
  mounts: many(2, { containerPath: text(1), hostPath: text(2), readOnly: flag(3) }),
  devices: many(3, { containerPath: text(1), hostPath: text(2), permissions: text(3) }),
  annotations: map(4),
  cdiDevices: many(5, { name: text(1) }),
}

/** What a container needs in order to use its devices. */
export type DeviceGrant = MessageOf<typeof grant>

export const deviceMethods = {
  register: method(
    `${pluginVersion}.Registration`,
    'Register',
    { version: text(1), endpoint: text(2), resourceName: text(3) },
    {},
  ),
  options: method(
    plugin,
    'GetDevicePluginOptions',
    {},
    { preStartRequired: flag(1), hasPreferences: flag(2) },
  ),
  listAndWatch: method(plugin, 'ListAndWatch', {}, { devices: many(1, { id: text(1), health: text(2) }) }),
  prefer: method(
    plugin,
    'GetPreferredAllocation',
    { containers: many(1, { available: repeated(text(1)), mustInclude: repeated(text(2)), size: int(3) }) },
    { containers: many(1, ids) },
  ),
  allocate: method(plugin, 'Allocate', { containers: many(1, ids) }, { containers: many(1, grant) }),
  preStart: method(plugin, 'PreStartContainer', ids, {}),
}

const claims = { claims: many(1, { namespace: text(1), uid: text(2), name: text(3) }) }
const prepared = {
  requestNames: repeated(text(1)),
  poolName: text(2),
  deviceName: text(3),
  cdiDeviceIds: repeated(text(4)),
  shareId: text(5),
}

export type PreparedDevice = MessageOf<typeof prepared>

/** The versions of the DRA plugin protocol, preferred first. Their messages are the same. */
export const draServices = ['v1.DRAPlugin', 'v1beta1.DRAPlugin']

export const watchDeviceHealth = method(
  'v1alpha1.DRAResourceHealth',
  'NodeWatchResources',
  {},
  {
    devices: many(1, {
      device: one(1, { poolName: text(1), deviceName: text(2) }),
      health: enumField(2, { Unknown: 0, Healthy: 1, Unhealthy: 2 }),
      timeoutSeconds: int(4),
      message: text(5),
    }),
  },
)

/** The responses are maps by claim uid. */
export function draMethods(version: string) {
  const service = `k8s.io.kubelet.pkg.apis.dra.${version}`
  return {
    prepare: method(service, 'NodePrepareResources', claims, {
      claims: many(1, { uid: text(1), result: one(2, { devices: many(1, prepared), error: text(2) }) }),
    }),
    unprepare: method(service, 'NodeUnprepareResources', claims, {
      claims: many(1, { uid: text(1), result: one(2, { error: text(1) }) }),
    }),
  }
}
