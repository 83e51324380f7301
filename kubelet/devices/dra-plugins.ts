/** The DRA drivers that have registered on this node. */
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { type Clock, sleep, type Timer } from '../../lib/platform/clock.ts'
import { grpcCodes } from '../../lib/platform/grpc.ts'
import type { Network } from '../../lib/platform/network.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { RpcClient } from '../rpc/socket-rpc.ts'
import { type DeviceDriver, type DeviceHealth } from './claimed-devices.ts'
import { draMethods, draServices, watchDeviceHealth } from './messages.ts'

/** A driver that returns within this time keeps its ResourceSlices. */
const withdrawAfterMs = 30_000
/**
 * A device's health is unknown this long after the driver last reported it, unless the driver names a time.
 */
const healthTimeoutMs = 30_000
const rewatchMs = 5_000
const healthMessageLengthMax = 1024

export interface DraPluginsOptions {
  readonly platform: { readonly clock: Clock; readonly network: Pick<Network, 'grpcChannel'> }
  readonly client: ComponentClient
  readonly nodeName: string
  readonly tasks: TaskGroup
  readonly onHealthChange: () => void
}

interface Plugin {
  readonly name: string
  readonly rpc: RpcClient
  readonly service: string
  /** By `pool/device`. */
  readonly health: Map<string, DeviceHealth & { readonly expiry: Timer }>
}

export class DraPlugins {
  readonly #options: DraPluginsOptions
  /** By registration socket. During a rolling update, a driver has two. */
  readonly #plugins = new Map<string, Plugin>()

  constructor(options: DraPluginsOptions) {
    this.#options = options
    const close = () => {
      for (const { rpc } of this.#plugins.values()) rpc.close()
    }
    options.tasks.signal.addEventListener('abort', close, { once: true })
  }

  has(socket: string): boolean {
    return this.#plugins.has(socket)
  }

  /** Registers a driver. Returns the reason if it is refused. */
  add(socket: string, name: string, endpoint: string, versions: readonly string[]): string | undefined {
    const service = draServices.find((one) => versions.includes(one))
    if (service === undefined) return `the driver supports none of ${draServices.join(', ')}`
    const { platform, tasks } = this.#options
    const plugin: Plugin = {
      name,
      service,
      rpc: new RpcClient(platform.network, endpoint),
      health: new Map(),
    }
    this.#plugins.set(socket, plugin)
    tasks.run('watch device health', async (signal) => {
      while (this.#plugins.get(socket) === plugin && (await this.#watchHealth(plugin)))
        await sleep(platform.clock, rewatchMs, signal)
    })
    return undefined
  }

  /** Forgets the drivers whose sockets are gone. */
  retain(sockets: readonly string[]): void {
    for (const [socket, { name, rpc }] of this.#plugins) {
      if (sockets.includes(socket)) continue
      rpc.close()
      this.#plugins.delete(socket)
      this.#options.tasks.run('withdraw devices', (signal) => this.#withdraw(name, signal))
    }
  }

  get(name: string): DeviceDriver | undefined {
    const plugin = [...this.#plugins.values()].findLast((one) => one.name === name)
    if (plugin === undefined) return undefined
    const { prepare, unprepare } = draMethods(plugin.service)
    return {
      prepare: async (claim, signal) =>
        resultOf(name, claim.uid, await plugin.rpc.call(prepare, { claims: [claim] }, { signal }))?.devices ??
        [],
      unprepare: async (claim, signal) => {
        resultOf(name, claim.uid, await plugin.rpc.call(unprepare, { claims: [claim] }, { signal }))
      },
      healthOf: ({ poolName, deviceName }) => plugin.health.get(`${poolName}/${deviceName}`),
    }
  }

  /**
   * Follows the driver's stream of device health until the driver ends it. Resolves with false if the driver
   * does not implement the health service.
   */
  async #watchHealth({ rpc, health: known }: Plugin): Promise<boolean> {
    const { platform, onHealthChange } = this.#options
    const { code } = await rpc.watch(watchDeviceHealth, ({ devices = [] }) => {
      for (const { device, health = 'Unknown', message, timeoutSeconds = 0 } of devices) {
        const key = `${device?.poolName}/${device?.deviceName}`
        known.get(key)?.expiry.cancel()
        const expiry = platform.clock.setTimer(
          timeoutSeconds > 0 ? 1000 * timeoutSeconds : healthTimeoutMs,
          () => {
            known.delete(key)
            onHealthChange()
          },
        )
        known.set(key, { health, message: message?.slice(0, healthMessageLengthMax), expiry })
      }
      onHealthChange()
    })
    const hadDevices = known.size > 0
    for (const { expiry } of known.values()) expiry.cancel()
    known.clear()
    if (hadDevices) onHealthChange()
    return code !== grpcCodes.unimplemented
  }

  /**
   * Deletes a driver's ResourceSlices unless it registers again in time, so that the scheduler stops
   * allocating devices that no driver can prepare.
   */
  async #withdraw(name: string, signal: AbortSignal): Promise<void> {
    const { platform, client, nodeName } = this.#options
    await sleep(platform.clock, withdrawAfterMs, signal)
    if (this.get(name) !== undefined) return
    const slices = client.resource(resourceSlices)
    const { items } = await slices.list({
      fieldSelector: `spec.nodeName=${nodeName},spec.driver=${name}`,
      signal,
    })
    for (const { metadata } of items) await slices.delete(metadata.name, { signal })
  }
}

function resultOf<T extends { readonly error?: string | undefined }>(
  driver: string,
  uid: string,
  response: {
    readonly claims?:
      | readonly { readonly uid?: string | undefined; readonly result?: T | undefined }[]
      | undefined
  },
): T | undefined {
  const entry = response.claims?.find((one) => one.uid === uid)
  const error = entry === undefined ? 'its response omits the claim' : entry.result?.error
  if (error) throw new Error(`DRA driver ${driver} failed: ${error}`)
  return entry?.result
}
