/** A device plugin for tests. Its preferred allocation is the last available devices. */
import type { GrpcServerCall } from '../../lib/platform/grpc.ts'
import type { Listener, Network } from '../../lib/platform/network.ts'
import {
  decodeSparseMessage,
  encodeSparseMessage,
  type MessageOf,
  type MessageTable,
} from '../../lib/platform/encoding/protobuf/sparse.ts'
import { type DeviceGrant, deviceMethods, pluginVersion } from '../devices/messages.ts'
import { listenRpc, RpcClient } from '../rpc/socket-rpc.ts'
import type { Method } from '../rpc/method.ts'

export const dongles = 'example.com/dongle'

export class TestDevicePlugin {
  /** The ids of each PreStartContainer. */
  readonly prepared: string[] = []
  readonly #network: Network
  readonly #directory: string
  readonly #grant: DeviceGrant
  #health: Readonly<Record<string, string>> = { a: 'Healthy', b: 'Healthy', c: 'Healthy' }
  #watch: GrpcServerCall | undefined
  #listener: Listener | undefined

  /** Containers get `grant`, and their devices' ids in DONGLES. */
  constructor(network: Network, directory: string, grant: DeviceGrant = {}) {
    this.#network = network
    this.#directory = directory
    this.#grant = grant
  }

  async register(more: MessageOf<typeof deviceMethods.register.request> = {}): Promise<void> {
    const endpoint = 'dongle.sock'
    this.#listener ??= await listenRpc(this.#network, `${this.#directory}/${endpoint}`, (call) =>
      this.#serve(call),
    )
    const kubelet = new RpcClient(this.#network, `${this.#directory}/kubelet.sock`)
    await kubelet
      .call(deviceMethods.register, { version: pluginVersion, endpoint, resourceName: dongles, ...more })
      .finally(() => kubelet.close())
  }

  setHealth(changes: Readonly<Record<string, string>>): void {
    this.#health = { ...this.#health, ...changes }
    const devices = Object.entries(this.#health).map(([id, health]) => ({ id, health }))
    this.#watch?.send(encodeSparseMessage(deviceMethods.listAndWatch.response, { devices }))
  }

  async close(): Promise<void> {
    this.#watch?.finish({ code: 0, message: '' })
    await this.#listener?.close()
    this.#listener = undefined
  }

  #serve(call: GrpcServerCall): void {
    const on = <In extends MessageTable, Out extends MessageTable>(
      method: Method<In, Out>,
      handle: (request: MessageOf<In>) => NoInfer<MessageOf<Out>>,
    ) => {
      if (call.path === method.path)
        call.onMessage = (bytes) =>
          call.reply(encodeSparseMessage(method.response, handle(decodeSparseMessage(method.request, bytes))))
    }
    on(deviceMethods.options, () => ({ preStartRequired: true, hasPreferences: true }))
    on(deviceMethods.prefer, ({ containers = [] }) => ({
      containers: containers.map(({ available = [], size = 0 }) => ({ ids: available.slice(-size) })),
    }))
    on(deviceMethods.allocate, ({ containers = [] }) => ({
      containers: containers.map(({ ids = [] }) => ({ ...this.#grant, envs: { DONGLES: ids.join() } })),
    }))
    on(deviceMethods.preStart, ({ ids = [] }) => {
      this.prepared.push(ids.join())
      return {}
    })
    if (call.path !== deviceMethods.listAndWatch.path) return
    this.#watch = call
    this.setHealth({})
  }
}
