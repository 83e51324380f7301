/** Resolves Container Device Interface names for the built-in runtime. A CRI runtime does that itself. */
import { parse } from 'yaml'
import { trusted } from '../../lib/api/meta/json.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { DeviceGrant } from './messages.ts'

interface Edits {
  readonly env?: readonly string[]
  readonly deviceNodes?: readonly {
    readonly path: string
    readonly hostPath?: string
    readonly permissions?: string
  }[]
  readonly mounts?: readonly {
    readonly hostPath: string
    readonly containerPath: string
    readonly options?: readonly string[]
  }[]
}

interface Spec {
  /** Why the file cannot be read. */
  readonly problem?: string
  readonly kind?: string
  readonly devices?: readonly { readonly name: string; readonly containerEdits?: Edits }[]
  readonly containerEdits?: Edits
}

const supported = new Set(['env', 'deviceNodes', 'mounts'])

/** A later directory takes precedence. @throws Error if a device is unknown or needs an unsupported edit */
export function resolveCdi(files: Files, grant: DeviceGrant, directories: readonly string[]): DeviceGrant {
  if (!grant.cdiDevices?.length) return grant
  const specs = directories
    .filter((directory) => files.exists(directory))
    .flatMap((directory) => specsIn(files, directory))
  const edits = [...new Set(grant.cdiDevices.flatMap(({ name = '' }) => editsOf(specs, name)))]
  const variables = edits.flatMap(({ env = [] }) => env).map((line) => line.split(/=(.*)/s, 2))
  return {
    ...grant,
    cdiDevices: [],
    envs: { ...grant.envs, ...Object.fromEntries(variables) },
    devices: [
      ...(grant.devices ?? []),
      ...edits
        .flatMap(({ deviceNodes = [] }) => deviceNodes)
        .map(({ path, hostPath = path, permissions = 'rwm' }) => ({
          containerPath: path,
          hostPath,
          permissions,
        })),
    ],
    mounts: [
      ...(grant.mounts ?? []),
      ...edits
        .flatMap(({ mounts = [] }) => mounts)
        .map(({ hostPath, containerPath, options = [] }) => ({
          hostPath,
          containerPath,
          readOnly: options.includes('ro'),
        })),
    ],
  }
}

function specsIn(files: Files, directory: string): readonly Spec[] {
  return files
    .list(directory)
    .filter((name) => /\.(json|yaml)$/.test(name))
    .flatMap((name) => {
      try {
        return [trusted<Spec>(parse(files.readText(`${directory}/${name}`)) ?? {})]
      } catch (error) {
        // One vendor's broken file must not affect the devices of the others.
        return [{ problem: `${directory}/${name}: ${messageOf(error)}` }]
      }
    })
}

function editsOf(specs: readonly Spec[], name: string): readonly Edits[] {
  for (const { kind, devices, containerEdits } of [...specs].reverse()) {
    const device = devices?.find((one) => `${kind}=${one.name}` === name)
    if (device === undefined) continue
    const edits = [containerEdits, device.containerEdits].filter((one) => one !== undefined)
    const other = edits.flatMap((one) => Object.keys(one)).find((key) => !supported.has(key))
    if (other !== undefined)
      throw new Error(`the CDI device ${name} needs ${other}, which require a CRI runtime`)
    return edits
  }
  const problems = specs.map(({ problem }) => (problem ? `; ${problem}` : '')).join('')
  throw new Error(`no valid CDI specification on this node defines the device ${name}${problems}`)
}
