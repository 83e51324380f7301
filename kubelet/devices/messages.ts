/** The device plugin interface as tables. Source: k8s.io/kubelet, deviceplugin/v1beta1/api.proto. */
import { flag, list, many, map, type MessageOf, method, text, whole } from '../rpc/tables.ts'

export const pluginVersion = 'v1beta1'
const plugin = `${pluginVersion}.DevicePlugin`

const ids = { ids: list(1, 'string') }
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
    { containers: many(1, { available: list(1, 'string'), mustInclude: list(2, 'string'), size: whole(3) }) },
    { containers: many(1, ids) },
  ),
  allocate: method(plugin, 'Allocate', { containers: many(1, ids) }, { containers: many(1, grant) }),
  preStart: method(plugin, 'PreStartContainer', ids, {}),
}
