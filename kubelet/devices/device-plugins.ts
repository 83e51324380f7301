/**
 * The device plugins of this node and their devices. A plugin calls `Register` at `kubelet.sock` and is then
 * asked at its own socket beside it. A kubelet that starts removes all sockets there, which tells the plugins
 * to register again.
 * Source: kubelet `cm/devicemanager`.
 */
import { qualifiedNameProblems } from '../../api/meta/names.ts'
import { messageOf } from '../../platform/assert.ts'
import { grpcCodes, type GrpcServerCall } from '../../platform/grpc.ts'
import type { Listener } from '../../platform/network.ts'
import { decodeMessage } from '../../platform/protobuf/sparse.ts'
import type { TaskGroup } from '../../platform/tasks.ts'
import { isExtendedResource } from '../node/node-object.ts'
import { listenRpc, RpcClient } from '../rpc/socket-rpc.ts'
import type { KubeletPlatform } from '../platform.ts'
import { deviceMethods, pluginVersion } from './messages.ts'

export interface DevicePlugin {
  readonly client: RpcClient
  /** All of its devices; `healthy` are those that may be given out. */
  readonly count: number
  readonly healthy: readonly string[]
}

interface DevicePluginsOptions {
  readonly platform: Pick<KubeletPlatform, 'files' | 'log' | 'network'>
  readonly tasks: TaskGroup
  readonly directory: string
  /** Hears of each registration before it is answered. When it throws, the plugin is refused. */
  readonly onRegister: (resource: string) => void
  /** Devices have come or gone, or their health has changed. */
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

  /** A node on which no plugin can register still runs all other pods, so a failure is only logged. */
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
        this.#options.platform.log.warn('a device plugin was refused', { error: messageOf(error) })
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
    } = decodeMessage(deviceMethods.register.request, request)
    if (version !== pluginVersion)
      throw new Error(`the plugin speaks version "${version}", the kubelet ${pluginVersion}`)
    if (!isExtendedResource(resource) || qualifiedNameProblems(resource).length > 0)
      throw new Error(`"${resource}" is no name of an extended resource, such as example.com/gpu`)
    if (endpoint === '' || endpoint.includes('/'))
      throw new Error(`endpoint "${endpoint}" must be the name of a socket beside kubelet.sock`)
    onRegister(resource)
    const client = new RpcClient(platform.network, `${directory}/${endpoint}`)
    this.#plugins.get(resource)?.client.close()
    this.#plugins.set(resource, { client, count: 0, healthy: [] })
    platform.log.info('a device plugin has registered', { resource, endpoint })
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
      platform.log.warn('a device plugin is gone; no more of its devices are given out', { resource, reason })
    })
  }
}
