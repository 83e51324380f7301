/**
 * Device plugin registration and device health. A plugin calls `Register` on `kubelet.sock`, and the kubelet
 * then connects to the plugin's socket in the same directory. At startup the kubelet deletes all sockets
 * there, which signals the plugins to register again.
 * Source: kubelet `cm/devicemanager`.
 */
import { qualifiedNameProblems } from '../../lib/api/meta/names.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { grpcCodes, type GrpcServerCall } from '../../lib/platform/grpc.ts'
import type { Listener } from '../../lib/platform/network.ts'
import { decodeSparseMessage } from '../../lib/platform/encoding/protobuf/sparse.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { isExtendedResource } from '../node/node-object.ts'
import { listenRpc, RpcClient } from '../rpc/socket-rpc.ts'
import type { KubeletPlatform } from '../platform.ts'
import { deviceMethods, pluginVersion } from './messages.ts'

export interface DevicePlugin {
  readonly client: RpcClient
  /** The total number of devices. Only `healthy` ones are allocatable. */
  readonly count: number
  readonly healthy: readonly string[]
}

interface DevicePluginsOptions {
  readonly platform: Pick<KubeletPlatform, 'files' | 'log' | 'network'>
  readonly tasks: TaskGroup
  readonly directory: string
  /** Called before a registration is acknowledged. Throwing rejects the plugin. */
  readonly onRegister: (resource: string) => void
  /** Called when the set of devices or their health changes. */
  readonly onChange: () => void
}

export class DevicePlugins {
  readonly #options: DevicePluginsOptions
  /** By resource name, while they are connected. */
  readonly #plugins = new Map<string, DevicePlugin>()
  #listener: Listener | undefined

  constructor(options: DevicePluginsOptions) {
    this.#options = options
  }

  /** A failure is only logged, because pods without devices can still run. */
  async start(): Promise<void> {
    const { directory, platform } = this.#options
    const { files, log, network } = platform
    try {
      files.makeDirectory(directory, { mode: 0o750 })
      for (const path of files.list(directory).map((name) => `${directory}/${name}`))
        if (files.stat(path)?.type === 'other') files.remove(path)
      this.#listener = await listenRpc(network, `${directory}/kubelet.sock`, (call) => this.#serve(call))
    } catch (error) {
      log.warn('device plugins cannot register on this node', { error: messageOf(error) })
    }
  }

  get(resource: string): DevicePlugin | undefined {
    return this.#plugins.get(resource)
  }

  async close(): Promise<void> {
    await this.#listener?.close()
    for (const { client } of this.#plugins.values()) client.close()
    this.#plugins.clear()
  }

  #serve(call: GrpcServerCall): void {
    if (call.path !== deviceMethods.register.path)
      return call.finish({ code: grpcCodes.unimplemented, message: `unknown method ${call.path}` })
    call.onMessage = (bytes) => {
      try {
        this.#register(bytes)
        call.reply(new Uint8Array())
      } catch (error) {
        this.#options.platform.log.warn('device plugin registration rejected', { error: messageOf(error) })
        call.finish({ code: grpcCodes.invalidArgument, message: messageOf(error) })
      }
    }
  }

  #register(request: Uint8Array): void {
    const { platform, tasks, directory, onRegister, onChange } = this.#options
    const {
      version,
      endpoint = '',
      resourceName: resource = '',
    } = decodeSparseMessage(deviceMethods.register.request, request)
    if (version !== pluginVersion)
      throw new Error(`unsupported device plugin version "${version}": expected ${pluginVersion}`)
    if (!isExtendedResource(resource) || qualifiedNameProblems(resource).length > 0)
      throw new Error(`"${resource}" is not an extended resource name, such as example.com/gpu`)
    if (endpoint === '' || endpoint.includes('/'))
      throw new Error(`endpoint "${endpoint}" must be the name of a socket in the directory of kubelet.sock`)
    onRegister(resource)
    const client = new RpcClient(platform.network, `${directory}/${endpoint}`)
    this.#plugins.get(resource)?.client.close()
    this.#plugins.set(resource, { client, count: 0, healthy: [] })
    platform.log.info('device plugin registered', { resource, endpoint })
    tasks.run('watch devices', async () => {
      const reason = await client.watch(deviceMethods.listAndWatch, ({ devices = [] }) => {
        const health = new Map(devices.map((device) => [device.id ?? '', device.health]))
        const healthy = [...health.keys()].filter((id) => health.get(id) === 'Healthy')
        this.#plugins.set(resource, { client, count: health.size, healthy })
        onChange()
      })
      client.close()
      if (this.#plugins.get(resource)?.client !== client) return
      this.#plugins.delete(resource)
      onChange()
      platform.log.warn('device plugin disconnected; its devices are no longer allocatable', {
        resource,
        reason,
      })
    })
  }
}
